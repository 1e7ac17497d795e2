"""Sends requests through the pool of requests or of gRPC, and prints one line for each: "ok", or why it failed.

pool.py requests|grpc ADDRESS…
"""

import itertools
import os
import sys
import threading

import grpc
import requests
from urllib3.exceptions import NewConnectionError

WORKERS = 3
KIND, ADDRESSES = sys.argv[1], sys.argv[2:]


def post_with_requests(worker):
    session, addresses = requests.Session(), itertools.islice(itertools.cycle(ADDRESSES), worker, None)
    session.trust_env = False
    address = next(addresses)

    def post(body):
        nonlocal address
        while True:
            try:
                return session.post(f"http://{address}/", data=body).content
            except requests.ConnectionError as error:
                # A Service would not have chosen a replica that does not listen.
                if not isinstance(getattr(error.args[0], "reason", None), NewConnectionError):
                    raise
                address = next(addresses)

    return post


def call_with_grpc(_worker):
    # A client that connects to a list of addresses needs a single host name as its authority.
    options = [("grpc.lb_policy_name", "round_robin"), ("grpc.enable_http_proxy", 0), ("grpc.default_authority", "web")]
    return grpc.insecure_channel("ipv4:" + ",".join(ADDRESSES), options).unary_unary("/test.Work/Echo")


def work(worker):
    send = (call_with_grpc if KIND == "grpc" else post_with_requests)(worker)
    for number in itertools.count():
        body = f"{KIND} {worker} {number}".encode()
        try:
            echo = send(body)
            line = "ok" if echo == body else repr(echo)
        except (OSError, grpc.RpcError) as error:
            line = " ".join(repr(error).split())
        os.write(1, f"{line}\n".encode())


for each in range(WORKERS):
    threading.Thread(target=work, args=[each]).start()
