openapi: 3.1.0
info:
  title: Bellwether
  version: 0.7.0
  license:
    name: Apache-2.0
    identifier: Apache-2.0
  summary: The HTTP API of the leader-election sidecar, for leadership, scheduled jobs, named locks and shards
  description: |
    The local API listens on `127.0.0.1:4040` and, if IPv6 is available, on `[::1]:4040`. With `--http unix:<path>` it listens on a unix
    socket. The telemetry endpoints (`/livez`, `/readyz`, `/metrics`) have their own listener, `0.0.0.0:4041`.

    **Check for leadership.** Send `GET /leader`. Status 200 means that this replica leads. Treat everything else as "not the leader",
    including a refused connection, a connection that closes without a response, and a timeout. Each response is computed when its request
    arrives, even on a keep-alive connection.

    **What a 200 promises.** No other replica is elected for `valid_for_ms`, counted from when you *sent* the request, whatever happens to
    this replica. Act within this time, or send another request. If a write could arrive later, send the term (fencing token) with it, and
    let the receiving system refuse a term below the highest it has seen. Compare `epoch` first, then `term`. A leader that steps down
    waits until its 200 responses have expired, and nobody leads during that wait. To shorten the wait, request a shorter validity, such
    as `?valid_for=100ms`.

    **Wait for changes.** `GET /events` streams the changes of the election. `GET /leader?wait=30s&seen=<version>` is a long poll, which
    returns when the state differs from the version in `seen`. Send the long poll in a loop:

    ```sh
    version=
    while sleep 0.1; do
      answer=$(curl -s "localhost:4040/leader?valid_for=0s&wait=30s&seen=$version") || continue
      version=$(echo "$answer" | jq -r .version)
      echo "$answer"
    done
    ```

    **Errors.** An unknown path gets 404, and an unsupported method gets 405 with an `Allow` header. A request with a body gets 413,
    because no endpoint reads a body. These three errors have a JSON body. A request whose request line and headers exceed 8 KiB gets 431,
    and anything that is not HTTP/1 gets 400, both without a body.

    **Limits.** A request and its response may take 5 seconds, not counting the time in `wait`. An idle connection is closed after 120
    seconds. The telemetry listener accepts 32 connections. Each address of the local API accepts between 128 and 1,024, depending on the
    process's hard limit of open files. At the limit, a new connection replaces the connection that has been idle longest.

    Long polls, event streams and requests that wait for a named lock or for shards share a separate limit of 1,024 connections, so they
    never crowd out ordinary requests. This limit is lower if the process may open fewer than 1,536 files. A waiting request never delays
    the release of the leader lock.

    **Browsers.** A browser may read, but gets 403 for every request that changes something, as described for `/resign`. A request that
    another site's page makes by itself (`Sec-Fetch-Site: cross-site`, without a user's click or a proxy header) also gets 403 for
    `/events`, long polls, `/once`, `/locks` and `/shards`.

    Every response has the header `Cache-Control: no-store`.
servers:
  - url: http://localhost:4040
    description: The local API
paths:
  /leader:
    get:
      operationId: getLeader
      summary: Check whether this replica is the leader
      description: |
        Without `wait`, the sidecar responds at once. With `wait` and `seen`, the request is a long poll: the sidecar responds when the
        state differs from the version in `seen`, when this replica's leadership ends, or when the wait is over. A long poll's
        `valid_for_ms` counts from that moment, which the client cannot know exactly. So before you act, send another request without
        `wait`, or call `/check`.

        An open long poll does not delay the release of the leader lock. If 1,024 connections are already waiting, the sidecar responds at
        once with the current state and a `Retry-After` header. After a long poll the connection stays open, unless the limit of ordinary
        connections is reached.

        The `ETag` header contains the version. `If-None-Match` is ignored, because a client would take a 304 to mean "not the leader".

        **Several processes in one replica.** If each process sends its own id as `owner`, only one owner at a time gets 200. The other
        owners get 503 until that owner's responses have expired or it has sent `DELETE /leader`. All owners get the same term (fencing
        token). Check that the response repeats your `owner`. An owner's 200 is valid for `waited_ms` + `valid_for_ms` after the
        request was *sent*, so an owner may act on the result of a long poll. An owner's long poll also returns when another owner gains
        or loses leadership. A sidecar that has resumed its term after a restart refuses all owners until the responses from before the
        restart have expired.

        **Workers.** An owner is a *worker* while it has leadership, or once it has waited for leadership in long polls for 5 seconds. A
        leading worker counts as gone if it does not repeat its request within the validity of the last response, or reports a failure
        with `DELETE /leader`. A leader without a worker waits 5 seconds, and then hands over to a standby that has one. An application
        that polls without `owner`, or without long polls, gets neither this switchover nor the alert `BellwetherNoWorker` when it
        disappears. An owner whose work keeps failing within 5 seconds of its start does not count as a worker.

        **Time to finish.** In a planned stop (SIGTERM, `/resign` or a switchover) and after a failed health check, the response is 503
        as soon as the stop has begun. If the acting owner sends `stop_within` before its last response has expired, the 503 has the field
        `stopping_for_ms`, and the sidecar keeps the leader lock for that long. Keep sending such requests until your work has stopped,
        and then send `DELETE /leader`. A 503 without that field means that the wait is over or the lock is no longer safe, so interrupt
        the work.
      parameters: &leader_parameters
        - $ref: '#/components/parameters/Identity'
        - $ref: '#/components/parameters/ValidFor'
        - $ref: '#/components/parameters/Wait'
        - $ref: '#/components/parameters/Seen'
        - name: owner
          in: query
          description: >-
            A random id, such as a UUID, with which one process of the replica competes for leadership. Use a new id each time the process
            wants to become the leader. With `owner`, the request must come from loopback or the unix socket, as for `/resign`, and
            unknown or repeated parameters are refused.
          schema: &owner_id
            type: string
            minLength: 1
            maxLength: 128
        - name: stop_within
          in: query
          description: >-
            With `owner`, how long a step-down may wait for this owner's work, counted from the start of the stop: `0s` (the default)
            to `1h`. The wait also ends 2 seconds before the sidecar's `--drain-timeout`. Send this only while your work runs.
          schema:
            type: string
          example: 30s
        - name: failing
          in: query
          description: >-
            With `owner`, reports that a part of the leader's work hangs or keeps failing. The request counts in
            `bellwether_worker_failures_total`, and leadership stays where it is. Send it once a minute while the fault lasts, and
            `BellwetherNoWorker` fires.
          schema:
            type: boolean
      responses:
        '200':
          description: This replica leads for at least `valid_for_ms`.
          headers: &versioned_headers
            Cache-Control:
              $ref: '#/components/headers/Cache-Control'
            Bellwether-Term:
              $ref: '#/components/headers/Bellwether-Term'
            Bellwether-Epoch:
              $ref: '#/components/headers/Bellwether-Epoch'
            ETag:
              $ref: '#/components/headers/ETag'
            Retry-After:
              $ref: '#/components/headers/Retry-After-Waiting'
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Leader'
                  - properties:
                      leading:
                        const: true
                      state:
                        const: leading
              examples:
                leading:
                  value:
                    name: web-1
                    identity: web-1
                    election: default/web
                    leading: true
                    state: leading
                    epoch: 0
                    term: 48213
                    valid_for_ms: 1000
                    since: '2026-11-22T07:00:00Z'
                    etcd: connected
                    version: 8f1ce2d09a637b45-7-0
        '400':
          description: A parameter is invalid, or `wait` is too long.
          headers: &plain_headers
            Cache-Control:
              $ref: '#/components/headers/Cache-Control'
          content:
            application/json:
              schema: &error
                $ref: '#/components/schemas/Error'
              examples:
                wait:
                  value:
                    error: 'wait: "1h" is longer than 5m; write it like ?wait=30s&seen=<version>'
        '403':
          description: This client may not use `owner` (see `/resign`), or `--answer-validity` is below the 100 ms that `owner` requires.
          headers: *plain_headers
          content: &foreign_host
            application/json:
              schema: *error
              examples:
                host:
                  value:
                    error: the Host of the request is not localhost, 127.0.0.1 or [::1]
        '503':
          description: This replica does not lead, or `identity` names another sidecar, or another `owner` in this replica has leadership.
          headers: *versioned_headers
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Leader'
                  - properties:
                      leading:
                        const: false
                      valid_for_ms:
                        const: 0
              examples:
                standby:
                  value:
                    name: web-0
                    identity: web-1
                    election: default/web
                    leading: false
                    state: standby
                    epoch: 0
                    term: 48213
                    valid_for_ms: 0
                    since: '2026-11-22T07:00:00Z'
                    etcd: connected
                    version: 8f1ce2d09a637b45-7-0
                no_leader_known_because_etcd_does_not_answer:
                  value:
                    name: ''
                    identity: web-1
                    election: default/web
                    leading: false
                    state: jeopardy
                    epoch: 0
                    term: 0
                    valid_for_ms: 0
                    since: '2026-11-22T07:31:12Z'
                    etcd: unreachable
                    version: 8f1ce2d09a637b45-7-0
    head:
      operationId: headLeader
      summary: The status and headers of `GET /leader`
      parameters: *leader_parameters
      responses:
        '200':
          description: This replica leads.
          headers: *versioned_headers
        '400':
          description: The same meaning as for GET.
          headers: *plain_headers
        '403':
          description: The same meaning as for GET.
          headers: *plain_headers
        '503':
          description: The same meaning as for GET.
          headers: *versioned_headers
    delete:
      operationId: giveBack
      summary: Release an owner's leadership within this replica
      description: >-
        A process that leads through `GET /leader?owner=ID` sends this request after its work has stopped. Its 200 responses become
        invalid, so another owner or a pending switchover can proceed at once. The replica itself does not step down. The request is safe
        to repeat, but use a new id afterwards, because a delayed DELETE would also invalidate newer responses for the same id.
      parameters:
        - name: owner
          in: query
          required: true
          description: The id that the process sent to `GET /leader`.
          schema: *owner_id
        - name: outcome
          in: query
          description: >-
            How the work ended. `returned` means normally, `failed` means with an error, and `cancelled` means that the caller cancelled
            the work or the process is exiting. If the last owner did not end with `returned` and no other owner takes over for 5 seconds,
            the leader switches over to a standby on which an owner has been waiting with long polls for 5 seconds.
          schema:
            enum: [returned, failed, cancelled]
            default: returned
        - name: exited
          in: query
          description: >-
            Send the request again with this parameter when the process exits after its work has `returned`. The leader then switches
            over to a standby on which an owner waits.
          schema:
            const: true
      responses:
        '204':
          description: The owner no longer has leadership, or never had it.
          headers: *plain_headers
        '400':
          description: '`owner` is missing, a value is not valid, or there is an unknown parameter.'
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                owner:
                  value:
                    error: 'owner is missing: a random id for one use; write it like ?owner=<the id that got the answers>'
        '403':
          description: The request is refused because of where it comes from. The description of `/resign` has the rules.
          headers: *plain_headers
          content: *foreign_host
  /events:
    get:
      operationId: getEvents
      summary: Stream leadership changes as Server-Sent Events
      description: |
        The stream begins with the current state, and continues with each change. Every event has the type `leader`, and its data is the
        body of `GET /leader` on one line. Try it with `curl -N localhost:4040/events`. The sidecar sends no CORS headers, so a web page
        can read the stream only through your application.

        After 15 seconds without a change, the sidecar sends a comment line (`:`), so treat a stream that is silent for 30 seconds as
        ended. An event's `id` is the `version` in its data. Send that id in `Last-Event-ID` when you reconnect, as `EventSource` does, to
        avoid getting the same event twice.

        **An event is not permission to act.** Its `valid_for_ms` is always 0, because an event can stay unread for any length of time. If
        an event says `leading: true`, request `/leader` or `/check` before you act. If it says `leading: false`, or if the stream ends,
        stop the leader's work.

        **Slow clients get only the newest state,** and miss the changes in between. If a client's socket accepts no data for 30 seconds,
        the stream is closed. An open stream does not delay the release of the leader lock, and no event with `leading: true` is sent
        after a release. The sidecar ignores anything that the client sends on the connection.

        Some clients act on an event anyway. As a precaution, an event with `leading: true` therefore delays a release for as long as a
        200 from `/leader` does. The parameter `valid_for` shortens this delay.
      parameters:
        - $ref: '#/components/parameters/Identity'
        - $ref: '#/components/parameters/ValidFor'
        - name: Last-Event-ID
          in: header
          description: The `id` of the event received last.
          schema:
            type: string
      responses:
        '200':
          description: The stream. It ends with the connection.
          headers: *plain_headers
          content:
            text/event-stream:
              schema:
                type: string
              examples:
                some:
                  value: "event: leader\nid: 8f1ce2d09a637b45-7-0\ndata: {\"name\":\"web-1\",\"identity\":\"web-1\",\
                    \"election\":\"default/web\",\"leading\":true,\"state\":\"leading\",\"epoch\":0,\"term\":48213,\
                    \"valid_for_ms\":0,\"since\":\"2026-11-22T07:00:00Z\",\"etcd\":\"connected\",\
                    \"version\":\"8f1ce2d09a637b45-7-0\"}\n\n:\n\n"
        '400': &wrong_validity
          description: >-
            `valid_for` is not a valid duration.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                unit:
                  value:
                    error: 'valid_for: "100" has no unit; write 100s for seconds or 100ms for milliseconds'
        '503':
          description: Too many streams are open.
          headers: &retry_headers
            Cache-Control:
              $ref: '#/components/headers/Cache-Control'
            Retry-After:
              $ref: '#/components/headers/Retry-After'
          content:
            application/json:
              schema: *error
              examples:
                full:
                  value:
                    error: too many event streams are open; try again later
    head:
      operationId: headEvents
      summary: The status and headers of `GET /events`, without a stream
      parameters: &validity_parameter
        - $ref: '#/components/parameters/ValidFor'
      responses:
        '200':
          description: The path exists.
          headers: *plain_headers
        '400': &wrong_validity_head
          description: >-
            `valid_for` is not a valid duration.
          headers: *plain_headers
  /check:
    get:
      operationId: getCheck
      summary: Check whether this replica still leads in a given term
      description: >-
        Use this check before an irreversible step of work that began earlier, to make sure that no other replica has led in between:
        `curl -f 'localhost:4040/check?term=48213'`. A 200 makes the same promise as a 200 from `/leader`, but only for the given term
        (fencing token). Your application can still be paused after the response, so let the system that you write to check the term too.
      parameters: &check_parameters
        - name: term
          in: query
          required: true
          description: The term from an earlier response of `/leader`. If the parameter is repeated, every value must be the current term.
          schema:
            type: integer
            minimum: 0
        - name: epoch
          in: query
          description: The epoch that came with the term. The default is this sidecar's `--epoch`.
          schema:
            type: integer
            minimum: 0
        - $ref: '#/components/parameters/Identity'
        - $ref: '#/components/parameters/ValidFor'
      responses:
        '200':
          description: This replica leads in the given term for at least `valid_for_ms`.
          headers: &leader_headers
            Cache-Control:
              $ref: '#/components/headers/Cache-Control'
            Bellwether-Term:
              $ref: '#/components/headers/Bellwether-Term'
            Bellwether-Epoch:
              $ref: '#/components/headers/Bellwether-Epoch'
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Leader'
                  - properties:
                      leading:
                        const: true
              examples:
                held:
                  value:
                    name: web-1
                    identity: web-1
                    election: default/web
                    leading: true
                    state: leading
                    epoch: 0
                    term: 48213
                    valid_for_ms: 1000
                    since: '2026-11-22T07:00:00Z'
                    etcd: connected
                    version: 8f1ce2d09a637b45-7-0
        '400':
          description: >-
            `term` is missing, or a parameter is invalid.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                missing:
                  value:
                    error: term is missing; write it like ?term=48213, with the term from /leader
        '412':
          description: >-
            This replica does not lead in the given term. `leading` is false even if the body names this replica as the leader of another
            term.
          headers: *leader_headers
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Leader'
                  - properties:
                      leading:
                        const: false
                      valid_for_ms:
                        const: 0
              examples:
                another_term:
                  value:
                    name: web-0
                    identity: web-1
                    election: default/web
                    leading: false
                    state: standby
                    epoch: 0
                    term: 48301
                    valid_for_ms: 0
                    since: '2026-11-22T07:31:12Z'
                    etcd: connected
                    version: 8f1ce2d09a637b45-9-0
    head:
      operationId: headCheck
      summary: The status and headers of `GET /check`
      parameters: *check_parameters
      responses:
        '200':
          description: This replica leads in the given term.
          headers: *leader_headers
        '400':
          description: >-
            `term` is missing, or a parameter is invalid.
          headers: *plain_headers
        '412':
          description: This replica does not lead in the given term.
          headers: *leader_headers
  /:
    get:
      operationId: getName
      summary: The leader's name, in the format of the old `leader-elector` sidecar
      description: >-
        The status is 200 no matter who leads. A client compares the returned name with its own name, and acts if they are equal. The
        sidecar returns its own name only when `/leader` would respond with 200, and such a response delays the release of the leader lock
        in the same way. Prefer `/leader`, because this response does not say how long it is valid.
      parameters: *validity_parameter
      responses:
        '200':
          description: The leader's name, which is empty if no leader is known.
          headers: *leader_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Name'
              examples:
                known:
                  value:
                    name: web-0
                unknown:
                  value:
                    name: ''
        '400': *wrong_validity
    head:
      operationId: headName
      summary: Probe the local API (200 no matter who leads)
      parameters: *validity_parameter
      responses:
        '200':
          description: The local API is up.
          headers: *leader_headers
        '400': *wrong_validity_head
  /status:
    get:
      operationId: getStatus
      summary: Show the sidecar's full state, for troubleshooting
      parameters: *validity_parameter
      responses:
        '200':
          description: The fields of `/leader`, plus details such as the candidates, the recent leaders and the timings.
          headers: *leader_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Status'
              examples:
                standby:
                  value:
                    name: web-0
                    identity: web-1
                    election: default/web
                    leading: false
                    state: standby
                    epoch: 0
                    term: 48213
                    valid_for_ms: 0
                    since: '2026-11-22T07:00:00Z'
                    etcd: connected
                    version: 8f1ce2d09a637b45-7-0
                    part: candidate
                    not_leading: web-0 holds the lock
                    not_leading_reason: lock_held
                    candidates:
                      - identity: web-0
                        epoch: 0
                        registered_at: '2026-11-22T06:58:03Z'
                        leading_since: '2026-11-22T07:00:00Z'
                        pod_revision: web-6c5b9d4f8d
                      - identity: web-1
                        epoch: 0
                        registered_at: '2026-11-22T06:58:04Z'
                        leading_since: null
                        pod_revision: web-6c5b9d4f8d
                    candidates_total: 2
                    recent_terms:
                      - name: web-0
                        epoch: 0
                        term: 48213
                        seen_at: '2026-11-22T07:00:00Z'
                        ended: null
                        leaderless_min_ms: null
                        leaderless_max_ms: null
                    jeopardy_episodes: 0
                    timings:
                      lease_ttl_ms: 15000
                      keepalive_interval_ms: 5000
                      attempt_timeout_ms: 2500
                      safety_margin_ms: 3000
                      reconnect_window_ms: 5000
                      answer_validity_ms: 1000
                      drain_timeout_ms: 10000
                      session_ttl_ms: 15000
                    endpoints:
                      - url: https://etcd-0:2379
                        health: answering
                        failed_operation: null
                        failure: null
                        version: 3.6.9
                      - url: https://etcd-1:2379
                        health: failing
                        failed_operation: keepalive
                        failure: timeout
                        version: 3.6.9
        '400': *wrong_validity
    head:
      operationId: headStatus
      summary: The headers of `GET /status`
      parameters: *validity_parameter
      responses:
        '200':
          description: The local API is up.
          headers: *leader_headers
        '400': *wrong_validity_head
  /status/store:
    get:
      operationId: getStoredStatus
      summary: Read the lock from the store, to see whether its holder still renews it
      description: Each request reads the store. `bellwether status` uses this route, and applications should not poll it.
      responses:
        '200':
          description: What the store shows now.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StoredStatus'
              examples:
                restarted:
                  value:
                    wait: {reason: server_changed, lease_s: 300, remaining_s: 281}
                    lock_flags: --election web --namespace shop --lock postgres
                    candidates: []
                    warnings: []
        '503':
          description: The store is unreachable or refuses the request.
          headers: *retry_headers
          content:
            application/json:
              schema: *error
              examples:
                away:
                  value:
                    error: 'the lock cannot be read: no response within 10s'
    head:
      operationId: getStoredStatusHead
      summary: The same as GET, without the body
      responses:
        '200':
          description: The same meaning as for GET.
          headers: *plain_headers
        '503':
          description: The same meaning as for GET.
          headers: *retry_headers
  /resign:
    post:
      operationId: resign
      summary: Step down and let another replica lead
      description: |
        A 202 means that the sidecar has accepted the request, not that it has stepped down. `/leader` can still respond with 200 for an
        instant afterwards, and such a response is as valid as any other. From then on `/leader` responds with 503. The leader lock is
        released when all 200 responses have expired, and work that has asked for `stop_within` has ended.

        The request must come from loopback or the unix socket, unless `--allow-remote-resign` is set. A request with a proxy header, such
        as `Forwarded`, `X-Forwarded-For` or `Via`, counts as remote. `Host` must be `localhost`, `127.0.0.1` or `[::1]`, with any port,
        and may be missing on the unix socket. If the request has an `Origin` header, it must match `Host`. The request is also refused if
        `Sec-Fetch-Site` (or, without that header, `User-Agent`) shows that a browser sent it for a page or for a typed address.
      parameters:
        - name: cooldown
          in: query
          description: >-
            How long this replica lets the others acquire the leader lock first, such as `30s` or `1m30s`, and at most one hour. During
            the cool-down it acquires the lock only if the lock has been free for one second, or for two seconds with a file or
            PostgreSQL.
          schema:
            type: string
            pattern: '^([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?$'
            default: 30s
        - name: to
          in: query
          description: >-
            The identity of the replica that should lead next. The sidecar responds once it knows whether that replica can lead, which
            takes at most 2 seconds, or 20 if the store is slow.
            If that replica does not take over within a second of the release, any other candidate may.
          schema:
            type: string
            minLength: 1
            maxLength: 253
      responses:
        '202':
          description: The request was accepted, and the leader is about to step down or has begun to.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Resigning'
              examples:
                resigning:
                  value:
                    resigning: true
                    identity: web-1
                    term: 48213
                    cooldown_ms: 30000
        '400':
          description: A parameter is invalid.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                cooldown:
                  value:
                    error: 'cooldown: "soon" is not a duration; write for example 15s, 500ms or 1m30s; the default is 30s'
        '403':
          description: The request is refused because of where it comes from. The description of `/resign` has the rules.
          headers: *plain_headers
          content: *foreign_host
        '409':
          description: This replica does not lead.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                standby:
                  value:
                    error: 'web-1 does not lead: web-0 holds the lock'
        '413':
          $ref: '#/components/responses/BodyNotWanted'
        '422':
          description: The candidate named by `to` cannot lead next. The leader goes on leading.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                queue:
                  value:
                    error: in a queue only the next in line can take over, and that is web-0
        '503':
          description: The sidecar is stopping, or earlier requests are pending, or etcd has not returned the list of candidates. Try again.
          headers: *retry_headers
          content:
            application/json:
              schema: *error
              examples:
                busy:
                  value:
                    error: earlier requests are still pending; try again in a second
  /once:
    get:
      operationId: jobs
      summary: The last run of every scheduled job
      responses:
        '200':
          description: The jobs, by name.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Jobs'
              examples:
                one:
                  value:
                    jobs:
                      - job: nightly-report
                        every_ms: 86400000
                        run: 01890a5d-ac96-774b-bcce-b302099a8057
                        by: web-0
                        slot: '2026-12-20T02:00:00Z'
                        taken_at: '2026-12-20T02:00:00Z'
                        starts: 1
                        state: ended
                        ended_at: '2026-12-20T02:03:12Z'
                        exit_code: 0
                        last_success: '2026-12-20T02:03:12Z'
        '503': &store_away
          description: The store is unreachable or refuses the request.
          headers: *retry_headers
          content:
            application/json:
              schema: *error
              examples:
                away:
                  value:
                    error: 'nightly: etcd: http://etcd:2379: connection refused; do not start, and ask again with the same id'
    head:
      operationId: jobsHead
      summary: The same as GET, without the body
      responses:
        '200':
          description: The same meaning as for GET.
          headers: *plain_headers
        '503':
          description: The same meaning as for GET.
          headers: *retry_headers
  /once/{job}:
    post:
      operationId: once
      summary: Decide whether this replica runs a scheduled job
      description: >-
        The scheduler on every replica sends this request when the job is due, no matter which replica leads. One request gets 200, and
        that replica runs the job. After a 503 or a lost response, repeat the request with the same `run`, which is safe because a
        repetition gets the same decision. With `ttl`, each repetition also renews the run. If the sidecar has taken a run with `ttl` but
        has sent no 200 for it, the next request for that scheduled time gets the run, unless a request with the first `run` still waits.
        The request must come from loopback or the unix socket, as for `/resign`.
      parameters:
        - &job
          name: job
          in: path
          required: true
          description: The job's name, the same on all replicas.
          schema:
            type: string
            pattern: '^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$'
        - name: schedule
          in: query
          description: The five fields of a crontab, or a name such as `@daily`. Either this or `every` is required.
          schema:
            type: string
        - name: timezone
          in: query
          description: >-
            The time zone of `schedule`, such as `Europe/Berlin`. The default is the sidecar's time zone, which is UTC in the container
            image.
          schema:
            type: string
        - name: every
          in: query
          description: >-
            The usual interval between runs, such as `1h` or `1d`. A request within half of this interval after the last run gets 409.
          schema: &job_interval
            type: string
            pattern: '^([0-9]+d)?([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?$'
        - &run
          name: run
          in: query
          required: true
          description: >-
            A UUID that identifies this invocation of the job. Use a new UUID for each invocation, and the same UUID in all its requests.
          schema:
            type: string
            format: uuid
        - name: slot
          in: query
          description: >-
            The scheduled time of this invocation, in RFC 3339. Without this parameter, the sidecar uses its own clock. The time may be
            ahead of the sidecar's clock by at most half of the job's interval.
          schema: &job_slot
            type: string
            format: date-time
        - name: previous_slot
          in: query
          description: >-
            The scheduled time before `slot`, for a client that computes the schedule itself. Such a client sets `every` to the shorter of
            the two intervals before and after `slot`.
          schema: *job_slot
        - name: next_slot
          in: query
          description: The scheduled time after `slot`. Send it together with `previous_slot`.
          schema: *job_slot
        - name: again
          in: query
          description: >-
            Run the job again for its last scheduled time. The response is 409 while an earlier run with `ttl` may still be running.
          schema:
            type: boolean
            default: false
        - name: retry_failed
          in: query
          description: >-
            Also run the job if the run for this scheduled time has ended with a non-zero exit code. Use a new `run` for each attempt.
            With this parameter, a 409 that has `ask_again_in_ms` is not final, because the other run may have died, so repeat the request
            with the same `run`. Treat a final 409 whose `state` is `lost` as an error. A renewal does not need this parameter.
          schema:
            type: boolean
            default: false
        - name: program
          in: query
          description: The name of the program that the job runs. If the last run had a different name, the response has a `warning`.
          schema: &job_text
            type: string
            minLength: 1
            maxLength: 255
        - name: command_hash
          in: query
          description: >-
            Two hexadecimal digits of a hash of the command or function. If this invocation is skipped because the same replica has started
            this scheduled time with a different hash, the response has a `warning`. A renewal does not need this parameter.
          schema:
            type: string
            pattern: '^[0-9a-fA-F]{2}$'
        - &by
          name: by
          in: query
          description: >-
            In later requests for a run that you were granted, send the `by` of the first response. The run then survives a restart of the
            sidecar under another identity.
          schema: *job_text
        - name: ttl
          in: query
          description: >-
            The time within which you must repeat the request to renew the run, from `2s` to `1h`. A run that is not renewed counts as
            lost. Without `ttl`, the next run can start while this run is still in progress.
          schema: *job_interval
        - name: take_over
          in: query
          description: >-
            With `ttl`, whether another replica may restart this run once if it is lost, by sending a request with the same `slot`.
          schema:
            type: boolean
            default: false
      responses:
        '200':
          description: This invocation has won, so run the job.
          headers: *plain_headers
          content:
            application/json:
              schema: &job_answer
                $ref: '#/components/schemas/JobAnswer'
              examples:
                yours:
                  value:
                    yours: true
                    job: nightly-report
                    every_ms: 86400000
                    run: 01890a5d-ac96-774b-bcce-b302099a8057
                    by: web-0
                    slot: '2026-12-20T02:00:00Z'
                    taken_at: '2026-12-20T02:00:00Z'
                    starts: 1
                    state: taken
                    ended_at: null
                    exit_code: null
                    last_success: null
        '400': &bad_job
          description: A parameter is missing or invalid.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                run:
                  value:
                    error: 'run is missing: a new UUID for each start; write it like ?every=24h&run=$(uuidgen)'
        '403': &job_forbidden
          description: >-
            The request is refused because of where it comes from (see `/resign`). A new run is also refused if the sidecar has
            `--never-lead`, or if the job is new and the election already has 1,000 jobs.
          headers: *plain_headers
          content: *foreign_host
        '409':
          description: Do not run the job. The body describes the run that is in the way, and `error` gives the reason.
          headers: *plain_headers
          content:
            application/json:
              schema: *job_answer
              examples:
                taken:
                  value:
                    yours: false
                    error: web-0 took this run at 2026-12-20T02:00:00Z; it ended at 2026-12-20T02:03:12Z with exit code 0
                    job: nightly-report
                    every_ms: 86400000
                    run: 01890a5d-ac96-774b-bcce-b302099a8057
                    by: web-0
                    slot: '2026-12-20T02:00:00Z'
                    taken_at: '2026-12-20T02:00:00Z'
                    starts: 1
                    state: ended
                    ended_at: '2026-12-20T02:03:12Z'
                    exit_code: 0
                    last_success: '2026-12-20T02:03:12Z'
        '413':
          $ref: '#/components/responses/BodyNotWanted'
        '503':
          description: >-
            The sidecar cannot decide yet. Do not run the job, and repeat the request with the same `run`. The possible causes are an
            unreachable store, too many jobs that wait for the store, a previous run that may still be running, an unhealthy application,
            and a sidecar that is stopping.
          headers: *retry_headers
          content:
            application/json:
              schema:
                anyOf:
                  - *job_answer
                  - *error
              examples:
                away:
                  value:
                    error: 'nightly: etcd: http://etcd:2379: connection refused; do not start, and ask again with the same id'
    delete:
      operationId: forgetJob
      summary: Forget a job, so that its next run may start at once
      parameters:
        - *job
      responses:
        '200':
          description: The job's record was deleted.
          headers: *plain_headers
          content:
            application/json:
              schema: &forgotten
                $ref: '#/components/schemas/Forgotten'
              examples:
                forgotten:
                  value:
                    forgotten: true
                    job: nightly-report
        '400': *bad_job
        '403': *job_forbidden
        '404':
          description: The job is not known.
          headers: *plain_headers
          content:
            application/json:
              schema: *forgotten
              examples:
                unknown:
                  value:
                    forgotten: false
                    job: nightly-report
        '413':
          $ref: '#/components/responses/BodyNotWanted'
        '503': *store_away
  /once/{job}/end:
    post:
      operationId: endOfJob
      summary: Report how a run ended
      description: >-
        This request is optional. It makes the run's result visible to `bellwether status`, the other replicas and the metrics. Send it to
        the sidecar that granted the run.
      parameters:
        - *job
        - *run
        - *by
        - name: exit_code
          in: query
          description: The job's exit code, where 0 means success. Omit the parameter if the run was stopped before it finished.
          schema:
            type: integer
            minimum: 0
            maximum: 255
      responses:
        '200':
          description: The result was stored.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/JobRun'
              examples:
                ended:
                  value:
                    job: nightly-report
                    every_ms: 86400000
                    run: 01890a5d-ac96-774b-bcce-b302099a8057
                    by: web-0
                    slot: '2026-12-20T02:00:00Z'
                    taken_at: '2026-12-20T02:00:00Z'
                    starts: 1
                    state: ended
                    ended_at: '2026-12-20T02:03:12Z'
                    exit_code: 0
                    last_success: '2026-12-20T02:03:12Z'
        '400': *bad_job
        '403': *job_forbidden
        '409':
          description: Another sidecar granted the run, or its end was already reported.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                another:
                  value:
                    error: this run does not belong to this sidecar, or its end was already reported
        '413':
          $ref: '#/components/responses/BodyNotWanted'
        '503': *store_away
  /locks:
    get:
      operationId: locks
      summary: List the named locks (distributed locks) that are held
      description: >-
        The list is read from the store, so it includes the locks of all replicas. It is for information only, and is never permission to
        act. A lock whose holder has died stays listed until the holder's session (`--session-ttl`) has ended.
      responses: &holders
        '200':
          description: Up to 1,000 held locks, sorted by name and index.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockHolders'
              examples:
                one:
                  value:
                    locks:
                      - name: import/customer-7
                        index: 0
                        holder: web-0
                        term: 48213
                        epoch: 0
                        since: '2026-12-20T02:00:00Z'
                        pid: 4242
                        program: manage.py
                    is_cut: false
        '400':
          description: The request has a parameter, or the name is not valid.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                method:
                  value:
                    error: GET only shows who holds a lock, and has no parameters; to take or keep a lock, use POST
        '503':
          description: The store is unreachable or refuses the request.
          headers: *retry_headers
          content:
            application/json:
              schema: *error
              examples:
                away:
                  value:
                    error: 'the locks cannot be read: etcd: connection refused'
    head:
      operationId: locksHead
      summary: The same as GET, without the body
      responses: &holders_head
        '200':
          description: The same meaning as for GET.
          headers: *plain_headers
        '400':
          description: The same meaning as for GET.
          headers: *plain_headers
        '503':
          description: The same meaning as for GET.
          headers: *retry_headers
  /locks/{name}:
    post:
      operationId: takeLock
      summary: Acquire or renew a named lock (distributed lock)
      description: |
        Without `term`, the request acquires the lock. It is safe to repeat, because an owner that already holds the lock gets the same
        term (fencing token) again. With `term`, the request renews the lock, which needs no request to the store. All replicas of the
        election share the named locks, no matter which replica leads.

        **What a 200 promises.** No other owner gets this lock (with `of`, this slot of the semaphore) until `waited_ms` + `valid_for_ms`
        after you *sent* the request. Finish your work within this time, or renew the lock. If a write could arrive later, send the term
        with it, and let the receiving system refuse a term below the highest it has seen.

        A client that closes its connection while it waits does not get the lock. After waiting for 2 seconds, a request joins a wait
        queue. With N waiters, it then gets the lock after at most 2 × N other acquisitions. When its `wait` runs out, the owner keeps its
        position by sending a new request within half a second. A waiter that has died delays the others by up to 2.5 seconds.

        **After SIGTERM,** the sidecar still grants locks while it waits for other work: a job that is being renewed, the leader's work
        under `owner`, the application under `--app-health`, shards, or a lock from before the signal. No lock outlasts
        `--drain-timeout`, so `valid_for_ms` can be shorter than you asked for.

        The request must come from loopback or the unix socket, as for `/resign`. Unknown or repeated parameters are refused.
      parameters:
        - &lock_name
          name: name
          in: path
          required: true
          description: >-
            The lock's name, which is the whole rest of the path after percent-decoding, so `/` and `%2F` are the same. The name is
            case-sensitive, and has 1 to 200 bytes of UTF-8 without control characters.
          schema:
            type: string
            minLength: 1
            maxLength: 200
        - &owner
          name: owner
          in: query
          required: true
          description: >-
            A new random id for each use of the lock, such as a UUID. Anybody who knows the id can release the lock, so no response shows
            it.
          schema: *owner_id
        - name: wait
          in: query
          description: >-
            How long to wait while others hold the lock, at most `1h`. This parameter cannot be combined with `term`. If the store is
            slow, the response can take up to 3 seconds longer.
          schema: *job_interval
        - name: valid_for
          in: query
          description: >-
            How long after the response the sidecar holds the lock for you, from `10ms` to `1h`. The default is `5s`. Unless you renew the
            lock in that time, the sidecar releases it. The response's `valid_for_ms` can be shorter, and never exceeds `--session-ttl`.
          schema: *job_interval
        - name: term
          in: query
          description: >-
            The `term` from an earlier response. With this parameter the request only renews the lock, and never acquires a lost lock
            again.
          schema:
            type: integer
            minimum: 0
        - name: of
          in: query
          description: >-
            Use the lock as a semaphore with this many slots, and acquire any free slot. All clients of a lock should send the same
            number. A renewal ignores this parameter.
          schema:
            type: integer
            minimum: 1
            maximum: 1024
            default: 1
        - name: pid
          in: query
          description: >-
            The id of your process, so that an operator can find the lock's holder. Send it together with `program`. A renewal ignores
            both parameters.
          schema:
            type: integer
            minimum: 1
            maximum: 2147483647
        - name: program
          in: query
          description: >-
            The name of your program, such as `manage.py`. Leave out its arguments, because everybody who can read the store sees it. It is
            cut to 64 bytes, and each control character becomes `?`.
          schema:
            type: string
      responses:
        '200':
          description: The owner holds the lock. The headers have the lock's term, not the leader's.
          headers: *leader_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockGrant'
              examples:
                taken:
                  value:
                    name: import/customer-7
                    index: 0
                    term: 48213
                    epoch: 0
                    waited_ms: 2
                    valid_for_ms: 5000
        '400': &bad_lock
          description: The name or a parameter is missing, unknown, repeated or not valid.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                owner:
                  value:
                    error: 'owner is missing: a random id for one use; write it like ?owner=$(uuidgen)'
        '403':
          description: >-
            The request is refused, and an immediate retry will not help. Either the client is not allowed (see `/resign`), or the store
            refuses, or a limit is reached. A sidecar allows 1,000 pending requests to acquire a lock. It holds or waits for at most
            10,000 locks, or 2,000 with `--lock lease`.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                limit:
                  value:
                    error: this sidecar already holds or waits for 10000 locks, the maximum; release some
        '409':
          description: Another owner holds the lock, and did not release it within `wait`.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockHeld'
              examples:
                held:
                  value:
                    name: import/customer-7
                    holder: web-0
                    error: web-0 holds the lock
        '412':
          description: The owner no longer holds the lock with the given `term`, or has released the lock while this request was waiting.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                over:
                  value:
                    error: this owner has released or lost the lock; stop the work, and take the lock again without term
        '413':
          $ref: '#/components/responses/BodyNotWanted'
        '503':
          description: >-
            The sidecar cannot decide yet, so repeat the request. Earlier 200 responses stay valid until they expire. The possible causes
            are an unreachable store, a holder that may have died, and a sidecar that is stopping. Such a sidecar still grants locks while
            it waits for a job, the leader's work, shards, or a lock from before the stop. A request to acquire the lock also gets 503
            while the sidecar may be using a different store than the other replicas. The application's health never causes this status.
          headers: *retry_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockDoubt'
              examples:
                silent:
                  value:
                    error: its holder web-0 may have died; that is known within 12s
                    known_in_ms: 11400
    delete:
      operationId: releaseLock
      summary: Release a lock
      description: The owner's earlier 200 responses become invalid, and its waiting requests are cancelled. The request is safe to repeat.
      parameters:
        - *lock_name
        - *owner
      responses:
        '204':
          description: The owner does not hold the lock any more, or never did.
          headers: *plain_headers
        '400': *bad_lock
        '403':
          description: The request is refused because of where it comes from. The description of `/resign` has the rules.
          headers: *plain_headers
          content: *foreign_host
        '413':
          $ref: '#/components/responses/BodyNotWanted'
        '503':
          description: The sidecar is stopping, and holds no locks any more.
          headers: *retry_headers
          content:
            application/json:
              schema: *error
              examples:
                stopping:
                  value:
                    error: this sidecar is stopping
    get:
      operationId: lock
      summary: Who holds this lock
      description: The same list as `GET /locks`, but only with the holders of this lock. The list is empty if the lock is free.
      parameters:
        - *lock_name
      responses: *holders
    head:
      operationId: lockHead
      summary: The same as GET, without the body
      parameters:
        - *lock_name
      responses: *holders_head
  /shards:
    get:
      operationId: groups
      summary: The groups of shards
      description: >-
        The list is read from the store. It is for information only, and is never permission to act. A group without members is listed
        only by sidecars that have received a request for that group.
      responses:
        '200':
          description: Up to 64 groups, sorted by name.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShardGroups'
              examples:
                none:
                  value:
                    groups: []
                    is_cut: false
        '400': &bad_group
          description: The name or a parameter is missing, unknown, repeated or not valid.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                method:
                  value:
                    error: GET only shows who has the shards, and has no parameters; to get shards, use POST
        '503': &unreadable_group
          description: The store is unreachable or refuses the request.
          headers: *retry_headers
          content:
            application/json:
              schema: *error
              examples:
                away:
                  value:
                    error: 'the shards cannot be read: etcd: connection refused'
    head:
      operationId: groupsHead
      summary: The same as GET, without the body
      responses: *holders_head
  /shards/{group}:
    post:
      operationId: askForShards
      summary: Join a group or renew the membership, and get your shards
      description: |
        A process is a member of the group for as long as it keeps repeating this request. Keep only one request open at a time, and
        ignore responses to older requests.

        **What a 200 promises.** No other owner gets a listed shard until `waited_ms` + `valid_for_ms` after you *sent* the request. Stop
        working on a shard as soon as a response no longer lists it with the same term (fencing token), because that term never returns.

        After SIGTERM, the sidecar tells all members to give up their shards. A member gets up to `--drain-timeout` for that only if it
        keeps renewing, and sends `stop_within` or `stopped`.

        The request that joins the group can take 3 seconds longer. The request must come from loopback or the unix socket, as for
        `/resign`. Unknown or repeated parameters are refused.
      parameters:
        - &group_name
          name: group
          in: path
          required: true
          description: >-
            The group's name, which follows the same rules as the name of a lock. A group and a lock with the same name are unrelated.
          schema:
            type: string
            minLength: 1
            maxLength: 200
        - &member
          name: owner
          in: query
          required: true
          description: >-
            A random id for one membership, such as a UUID. Send the same one with each request. Generate it after any `fork`, because the
            sidecar notices two processes with one id only if both send `wait`.
          schema: *owner_id
        - name: of
          in: query
          required: true
          description: How many shards the group has. All members must send the same number.
          schema:
            type: integer
            minimum: 1
            maximum: 10240
        - name: valid_for
          in: query
          description: >-
            How long after the response the owner stays a member, from `1s` to `1h`. The default is `5s`. The response's `valid_for_ms`
            can be shorter.
          schema: *job_interval
        - name: wait
          in: query
          description: >-
            How long to wait for your list of shards to differ from the version in `seen`, at most `1h`. The sidecar responds at the
            latest when half of the previous response's validity has passed.
          schema: *job_interval
        - name: seen
          in: query
          description: The `version` of the last response that you received.
          schema:
            type: string
        - name: stopped
          in: query
          description: >-
            The `version` of a response. Send it when you have stopped working on all shards that were listed earlier but are missing from
            that response. The sidecar then releases those shards at once. An unknown version releases nothing.
          schema:
            type: string
        - name: busy
          in: query
          description: >-
            The shards that `stopped` must not release, because you are still working on them. List up to 256 indexes, such as `3,7`.
          schema: &indexes
            type: string
            pattern: '^([0-9]+,?)*$'
        - name: stop_within
          in: query
          description: >-
            How long you may need to stop working on a shard that must move to another member, at most `1h`. As long as you keep sending
            requests, the shard stays yours until this time is over or you release it with `stopped`. Responses list such shards under
            `stopping`.
          schema: *job_interval
        - name: leaving
          in: query
          description: >-
            Begin to leave the group gracefully. All your shards must move to other members, and you get no new shards. If this request
            raises `stop_within`, the new value also applies to shards that are already stopping.
          schema:
            type: boolean
        - name: failing
          in: query
          description: >-
            The shards whose work keeps failing or cannot start. Send the whole list with each request, up to 256 indexes. Shards that you
            do not hold are ignored.
          schema: *indexes
      responses:
        '200':
          description: The owner's shards. The list is empty while the sidecar is stopping.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShardList'
              examples:
                one:
                  value:
                    shards: [{index: 3, term: 48213}]
                    stopping: [{index: 7, term: 48209, valid_for_ms: 5000}]
                    epoch: 0
                    waited_ms: 2500
                    valid_for_ms: 5000
                    version: 5f1c0a9be2d47731-4
        '400': *bad_group
        '403':
          description: >-
            The request is refused, and an immediate retry will not help. Either the client is not allowed (see `/resign`), or the store
            refuses, or a limit is reached, or several processes use the same `owner`.
          headers: *plain_headers
          content: *foreign_host
        '409':
          description: Another member uses a different value of `of`. Retry after a pause, because that member may be about to stop.
          headers: *plain_headers
          content:
            application/json:
              schema:
                type: object
                required: [error, of]
                additionalProperties: false
                properties:
                  error:
                    type: string
                  of:
                    type: integer
              examples:
                other:
                  value:
                    error: a member of this group has of=128; use that value, or stop all members to change it
                    of: 128
        '412':
          description: This owner has left the group.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                left:
                  value:
                    error: this owner has left the group; to join again, use a new id
        '413':
          $ref: '#/components/responses/BodyNotWanted'
        '503':
          description: >-
            The sidecar cannot decide yet, for example because the store is unreachable. Repeat the request. Earlier 200 responses stay
            valid until they expire.
          headers: *retry_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockDoubt'
              examples:
                jeopardy:
                  value:
                    error: the store has not renewed the session of Bellwether in time; check the store
    delete:
      operationId: leaveGroup
      summary: Leave a group
      description: The owner's earlier 200 responses become invalid, and its shards are released at once. The request is safe to repeat.
      parameters:
        - *group_name
        - *member
      responses:
        '204':
          description: The owner is no longer a member, or never was.
          headers: *plain_headers
        '400': *bad_group
        '403':
          description: The request is refused because of where it comes from. The description of `/resign` has the rules.
          headers: *plain_headers
          content: *foreign_host
        '413':
          $ref: '#/components/responses/BodyNotWanted'
    get:
      operationId: group
      summary: Who has which shard of this group
      parameters:
        - *group_name
      responses:
        '200':
          description: One group of `GET /shards`.
          headers: *plain_headers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShardGroup'
              examples:
                moving:
                  value:
                    group: tenants
                    of: 2
                    members:
                      - holder: web-0
                        epoch: 0
                        since: '2026-12-20T02:00:00Z'
                        shards: [{index: 0, term: 48213}]
                        state: working
                        failing: [0]
                        failing_count: 1
                    unowned: [1]
        '400': *bad_group
        '404':
          description: The group has no members, and this sidecar does not know its number of shards.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                unknown:
                  value:
                    error: this group has no member, so no shard has an owner; GET /shards lists the groups
        '503': *unreadable_group
    head:
      operationId: groupHead
      summary: The same as GET, without the body
      parameters:
        - *group_name
      responses:
        '200': &as_get
          description: The same meaning as for GET.
          headers: *plain_headers
        '400': *as_get
        '404': *as_get
        '503':
          description: The same meaning as for GET.
          headers: *retry_headers
  /livez:
    servers: &telemetry
      - url: http://{pod}:4041
        description: Telemetry
        variables:
          pod:
            default: localhost
    get:
      operationId: getLivez
      summary: Liveness probe, which fails if the sidecar is stuck
      responses:
        '200':
          description: The main loop runs.
          headers: *plain_headers
          content:
            application/json:
              schema: &probe
                $ref: '#/components/schemas/Probe'
              examples:
                alive:
                  value:
                    status: alive
        '503':
          description: The main loop has been stuck for more than 10 s.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                stuck:
                  value:
                    error: the main loop has been stuck for 11 s
    head:
      operationId: headLivez
      summary: The status of `GET /livez`
      responses:
        '200':
          description: The main loop runs.
          headers: *plain_headers
        '503':
          description: The main loop is stuck.
          headers: *plain_headers
  /readyz:
    servers: *telemetry
    get:
      operationId: getReadyz
      summary: Readiness probe, which passes when the listeners are up and the main loop runs
      description: >-
        The result does not depend on who leads, because standbys that are not ready would block a rollout. It does not depend on the
        store either, unless you set `gate`, because a store outage would then take the application out of service.
      parameters: &readyz_parameters
        - name: gate
          in: query
          description: >-
            With `rollout`, a new pod is not ready while its sidecar could not lead and an older pod leads. The request waits up to
            3 seconds for the decision. Once the probe has passed, it always passes.
          schema:
            type: string
            enum: [rollout]
      responses:
        '200':
          description: The sidecar is ready.
          headers: *plain_headers
          content:
            application/json:
              schema: *probe
              examples:
                ready:
                  value:
                    status: ready
        '400':
          description: '`gate` has an unknown value.'
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                unknown_gate:
                  value:
                    error: 'gate: "other" is not known; write ?gate=rollout'
        '503':
          description: The sidecar is still starting, or the gate is closed.
          headers: *plain_headers
          content:
            application/json:
              schema: *error
              examples:
                starting:
                  value:
                    error: the sidecar is still starting
    head:
      operationId: headReadyz
      summary: The status of `GET /readyz`
      parameters: *readyz_parameters
      responses:
        '200':
          description: The sidecar is ready.
          headers: *plain_headers
        '400':
          description: The same meaning as for GET.
          headers: *plain_headers
        '503':
          description: The same meaning as for GET.
          headers: *plain_headers
  /metrics:
    servers: *telemetry
    get:
      operationId: getMetrics
      summary: Metrics in the text format of Prometheus
      responses:
        '200':
          description: The metrics.
          headers: *plain_headers
          content:
            text/plain:
              schema:
                type: string
              examples:
                some:
                  value: |
                    # HELP bellwether_leading 1 while this candidate leads, else 0.
                    # TYPE bellwether_leading gauge
                    bellwether_leading{election="web"} 0
    head:
      operationId: headMetrics
      summary: The headers of `GET /metrics`
      responses:
        '200':
          description: There are metrics.
          headers: *plain_headers
components:
  parameters:
    Identity:
      name: identity
      in: query
      description: >-
        The name of your replica. If the sidecar has a different identity, it responds as if it did not lead (503 from `/leader`). Set
        this parameter with host networking, where the port can belong to the sidecar of another pod. An empty name matches no sidecar.
      schema:
        type: string
    ValidFor:
      name: valid_for
      in: query
      description: >-
        The longest time for which you will rely on the response, such as `100ms`. The response is valid for the shortest of this value,
        `--answer-validity`, and the time for which this replica may still lead. A leader that steps down waits until its responses have
        expired, so a lower value makes a switchover faster. Use `0s` if you only display the role. If the parameter is repeated, the
        lowest value counts. Always obey the response's `valid_for_ms`.
      schema:
        type: string
        pattern: '^([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?$'
    Wait:
      name: wait
      in: query
      description: >-
        How long to wait for the state to differ from the version in `seen`, such as `30s` or `1m30s`, and at most five minutes. Without
        `seen`, the sidecar responds at once.
      schema:
        type: string
        pattern: '^([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?$'
    Seen:
      name: seen
      in: query
      description: >-
        The `version` of the last response, or its `ETag` with or without the quotes. With any other value, the sidecar responds at once.
      schema:
        type: string
  headers:
    Cache-Control:
      description: Responses must not be cached.
      required: true
      schema:
        const: no-store
    Bellwether-Term:
      description: The leader's term (fencing token), as in the body. Absent when no leader is known.
      schema:
        type: string
        pattern: '^[0-9]+$'
    Bellwether-Epoch:
      description: The epoch of the known leader's term. Absent when no leader is known.
      schema:
        type: string
        pattern: '^[0-9]+$'
    ETag:
      description: The response's `version`, in quotes.
      required: true
      schema:
        type: string
        pattern: '^"[0-9a-f-]+"$'
    Retry-After-Waiting:
      description: >-
        The seconds to wait before the next long poll. Present only if this request could not wait because too many others are waiting.
      schema:
        type: string
        pattern: '^[0-9]+$'
    Retry-After:
      description: The seconds to wait before a retry.
      required: true
      schema:
        type: string
        pattern: '^[0-9]+$'
    Allow:
      description: The methods that the path supports.
      required: true
      schema:
        type: string
  responses:
    NotFound:
      description: There is nothing at that path.
      headers: *plain_headers
      content:
        application/json:
          schema: *error
          examples:
            unknown:
              value:
                error: there is nothing at /not-leader
    MethodNotAllowed:
      description: The path does not support the request's method.
      headers:
        Cache-Control:
          $ref: '#/components/headers/Cache-Control'
        Allow:
          $ref: '#/components/headers/Allow'
      content:
        application/json:
          schema: *error
          examples:
            post:
              value:
                error: /leader does not support the method POST; the header Allow lists the supported ones
    BodyNotWanted:
      description: The request has a body.
      headers: *plain_headers
      content:
        application/json:
          schema: *error
          examples:
            body:
              value:
                error: requests must not have a body; use the path and the query
  schemas:
    Leader:
      allOf:
        - $ref: '#/components/schemas/LeaderFields'
      unevaluatedProperties: false
      properties:
        owner:
          type: string
          description: The `owner` of the request.
        waited_ms:
          type: integer
          minimum: 0
          description: How long the request of an owner has waited in the sidecar.
        stopping_for_ms:
          type: integer
          minimum: 1
          description: >-
            In a 503 to a request with `stop_within`: you may finish your work until `waited_ms` + `stopping_for_ms` after you sent the
            request. If this field is missing, the response gives you no more time.
    LeaderFields:
      type: object
      required:
        - name
        - identity
        - election
        - leading
        - state
        - epoch
        - term
        - valid_for_ms
        - since
        - version
      oneOf:
        - required: [etcd]
        - required: [store]
      properties:
        name:
          type: string
          description: >-
            The identity of the known leader. Empty if there is none, or if it cannot be known. If another program has written a name of
            more than 1 KiB into the lock, it is shortened.
        identity:
          type: string
          description: This sidecar's identity.
        election:
          type: string
          description: The election, as `<namespace>/<name>`.
          pattern: '^[^/]*/[^/]+$'
        leading:
          type: boolean
          description: Whether this replica leads. On `/leader`, true exactly when the status is 200.
        state:
          description: >-
            This sidecar's state. `jeopardy` means that the sidecar was the leader but could not renew its lease in time, and does not
            know whether it still holds the lock. A sidecar in jeopardy does not lead. `standing_down` means that the sidecar is stepping
            down or stopping.
          enum: [starting, standby, leading, jeopardy, standing_down, stopped]
        epoch:
          type: integer
          minimum: 0
          description: >-
            This sidecar's `--epoch`, which an operator raises after restoring the store. When you compare terms, compare their epochs
            first.
        term:
          type: integer
          minimum: 0
          description: >-
            The leader's term (fencing token), or 0 if no leader is known. Within an epoch, each leader has a higher term than the leader
            before.
        valid_for_ms:
          type: integer
          minimum: 0
          description: >-
            How long this response is valid, in milliseconds from when the request was sent. The value is 0 if this replica does not lead,
            and in events.
        since:
          type: string
          description: When this sidecar learned of the current leader, or learned that there is no leader.
          pattern: &time '^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$'
        etcd:
          description: >-
            Whether etcd is reachable. If no leader is known, this field shows whether an outage is the reason. Missing if the store is
            not etcd.
          enum: &contact [connecting, connected, unreachable]
        store:
          description: >-
            Whether the store (the API server, PostgreSQL, or the directory of `--lock file`) is reachable. Missing if the store is etcd.
          enum: *contact
        version:
          type: string
          pattern: '^[0-9a-f-]+$'
          description: >-
            An opaque id of this state, which changes whenever a field other than `valid_for_ms` changes. Send it as `seen`, or compare
            two versions for equality. A different or restarted sidecar never returns the same version.
    Status:
      allOf:
        - $ref: '#/components/schemas/LeaderFields'
      unevaluatedProperties: false
      required:
        - part
        - not_leading
        - not_leading_reason
        - candidates
        - recent_terms
        - jeopardy_episodes
        - timings
        - endpoints
      properties:
        lock:
          enum: [file, postgres]
          description: The value of `--lock`. Missing if the lock is in etcd or is a Lease.
        record:
          type: string
          description: >-
            With `--lock file`, the path of the lock's file. With `--lock postgres`, the database without its password. For display only.
        uses_locks:
          const: true
          description: Present if this sidecar has received a request for a named lock or for shards since it started.
        worker:
          description: >-
            `present` while this replica has a worker, which is a process that holds or waits for leadership through `/leader?owner=ID`.
            The other values say how the last worker ended; `vanished` means that it stopped sending requests. Missing until there has
            been a worker. `command_failing` means that this replica leads, and the command of `bellwether exec` keeps failing.
            `hook_failing` means that its `--on-lead` hook has not succeeded since its last failure.
          enum: [present, returned, failed, cancelled, vanished, command_failing, hook_failing]
        pod_fault:
          description: >-
            Present while this sidecar leads, but no Kubernetes Service sends requests to its pod. With `not_ready`, the pod is not ready
            (known only with `--app-health pod`). With the other values, the pod has lacked the leader's label for 40 seconds, because the
            API server refuses a request (`label_refused`), because the pod's annotation has a higher term (`higher_term`), or for another
            cause (`label_missing`).
          enum: [not_ready, label_missing, label_refused, higher_term]
        deputy: &deputy
          type: object
          description: >-
            The deputy, which is the standby that watches the leader for a fast failover. Missing on a leader that wants no deputy,
            and on a standby that knows of none.
          required: [identity, state]
          additionalProperties: false
          properties:
            identity:
              type: [string, 'null']
            state:
              description: >-
                The same values as in the metric `bellwether_deputy_state`. An `unfit` deputy may be unable to release the lock, and a
                deputy on the `same_machine` would be lost together with the leader.
              enum: [missing, unfit, same_machine, ready]
        why_no_deputy:
          type: string
          description: Present if this sidecar runs without the deputy that is the default in a pod, and says why.
        part:
          type: string
          enum: [candidate, observer]
          description: Whether this sidecar is a candidate for leadership, or an observer (`--never-lead`) that only reports who leads.
        not_leading:
          type: [string, 'null']
          description: >-
            Why this candidate does not lead, in a sentence. Null while it leads. With `--app-health pod` it names the container that is
            the cause.
        not_leading_reason:
          type: [string, 'null']
          description: The reason in `not_leading` as a code, with the same values as in the metric `bellwether_not_leading`.
          enum:
            - starting
            - etcd_unreachable
            - identity_taken
            - lock_held
            - silent_holder
            - lock_without_lease
            - lock_free
            - key_deleted
            - unconfirmed
            - cooling_down
            - jeopardy
            - standing_down
            - store_reset
            - several_clusters
            - other_layout
            - unsupported_server
            - etcd_corrupt
            - etcd_no_space
            - never_leads
            - pod_deleted
            - other_lock
            - app_starting
            - app_unhealthy
            - work_stopping
            - api_server_unreachable
            - api_server_refuses
            - coordinated
            - lease_deleted
            - store_unreachable
            - store_refuses
            - record_deleted
            - server_changed
            - lease_raised
            - null
        blocked:
          type: string
          description: >-
            Present if this candidate cannot lead until a person acts, with the cause and the fix. The cause can differ from
            `not_leading`, which is only the nearest reason.
        candidates:
          type: array
          description: >-
            With etcd, up to 32 of the oldest candidates, as this sidecar last read them. With the other stores, the leader (if it is a
            Bellwether sidecar) and up to three standbys that try first when the lock is free.
          maxItems: 32
          items:
            $ref: '#/components/schemas/Candidate'
        candidates_total:
          type: integer
          minimum: 0
          description: The number of all candidates. Missing unless the lock is in etcd.
        recent_terms:
          type: array
          description: The most recent leaders that this sidecar has seen, with their terms, newest first.
          maxItems: 16
          items:
            $ref: '#/components/schemas/RecentTerm'
        jeopardy_episodes:
          type: integer
          minimum: 0
          description: >-
            How often since it started this sidecar has entered the state `jeopardy`, because it could not renew its lease in time.
        timings:
          $ref: '#/components/schemas/Timings'
        endpoints:
          type: array
          description: The etcd endpoints, in the order of `--etcd-endpoints`. Empty if the store is not etcd.
          items:
            $ref: '#/components/schemas/Endpoint'
    StoredStatus:
      type: object
      required: [wait, candidates, warnings]
      additionalProperties: false
      properties:
        lock_flags:
          type: string
          description: The flags with which `bellwether force-release` reaches this lock, as words for a shell. Present during a wait.
        wait:
          type: [object, 'null']
          description: What the candidates wait for. Null if the lock is free or is being renewed.
          required: [reason, lease_s, remaining_s]
          additionalProperties: false
          properties:
            reason:
              description: '`server_changed` follows a restart or failover of PostgreSQL, and has no fields about a holder.'
              enum: [silent_holder, server_changed]
            lease_s:
              type: integer
              description: The length of the whole wait.
            remaining_s:
              type: [integer, 'null']
              description: How much longer this sidecar waits.
            holder:
              type: string
            term:
              type: [integer, 'null']
            silent_since:
              type: string
              description: The holder's last renewal was at this time or earlier.
            silent_for_s:
              type: integer
            renewal_interval_ms:
              type: integer
            interval_is_assumed:
              type: boolean
        candidates:
          type: array
          description: The same list as in `/status`, but current.
          items:
            $ref: '#/components/schemas/Candidate'
        candidates_total:
          type: integer
        deputy: *deputy
        warnings:
          type: array
          description: Lasting conditions of the store, such as an etcd version with a known fault.
          items:
            type: string
    Candidate:
      type: object
      required: [identity, epoch, registered_at, leading_since, pod_revision]
      additionalProperties: false
      properties:
        identity:
          type: string
        epoch:
          type: [integer, 'null']
          minimum: 0
          description: >-
            The candidate's `--epoch`. This field and the timestamps are null if another version of Bellwether wrote a registration that
            this sidecar cannot read.
        registered_at:
          type: [string, 'null']
          pattern: *time
        leading_since:
          type: [string, 'null']
          pattern: *time
          description: When the candidate became the leader, or null if it does not hold the leader lock.
        pod_revision:
          type: [string, 'null']
          description: The candidate's `--pod-revision`, or null. Pods of the newest revision are preferred as the next leader.
        priority:
          type: integer
          minimum: 1
          description: >-
            The candidate's `--priority`. Missing if the priority is 0, during the cool-down after `/resign`, and while the candidate
            cannot lead.
        ready:
          type: boolean
          description: Whether the candidate's pod is ready. Missing if the candidate does not report its readiness.
        job:
          type: boolean
          description: >-
            True if the candidate's pod belongs to a Kubernetes Job, and otherwise missing. Such a pod leads only while no other pod can,
            and its `ready` is false.
        worker:
          type: boolean
          description: >-
            True if the candidate reports a process that holds or waits for leadership through `/leader?owner=ID`, and otherwise missing.
    RecentTerm:
      type: object
      required: [name, epoch, term, seen_at]
      additionalProperties: false
      properties:
        name:
          type: string
        epoch:
          type: integer
          minimum: 0
        term:
          type: integer
          minimum: 1
        seen_at:
          type: string
          pattern: *time
        ended:
          type: [string, 'null']
          enum: [released, expired, released_by_deputy, unknown, null]
          description: >-
            How the term ended, as far as this sidecar could see. `released_by_deputy` includes `bellwether force-release`. Null while the
            term lasts, and in etcd for up to some seconds after its end.
        leaderless_min_ms:
          type: [integer, 'null']
          minimum: 0
          description: The lower bound of the time without a leader after this term. Null until the next term begins, or if it is unknown.
        leaderless_max_ms:
          type: [integer, 'null']
          minimum: 0
          description: >-
            The upper bound of that time, counted from the leader's release or its last sign of life. After a crash, the true time is
            at most one renewal interval shorter. Null until the next term begins, or if it is unknown.
    Timings:
      type: object
      required:
        - lease_ttl_ms
        - keepalive_interval_ms
        - attempt_timeout_ms
        - safety_margin_ms
        - reconnect_window_ms
        - answer_validity_ms
        - drain_timeout_ms
        - session_ttl_ms
      additionalProperties: false
      properties:
        lease_ttl_ms: &milliseconds
          type: integer
          minimum: 0
        keepalive_interval_ms: *milliseconds
        attempt_timeout_ms: *milliseconds
        safety_margin_ms: *milliseconds
        reconnect_window_ms: *milliseconds
        answer_validity_ms: *milliseconds
        drain_timeout_ms: *milliseconds
        session_ttl_ms: *milliseconds
        failover_time_ms:
          type: integer
          description: Missing if this sidecar uses no deputy.
    Endpoint:
      type: object
      required: [url, health, failed_operation, failure, version]
      additionalProperties: false
      properties:
        url:
          type: string
          pattern: '^https?://[^@]+$'
        health:
          description: >-
            `refused` means that the endpoint belongs to a different etcd cluster than the other endpoints. `unsupported` means that the
            server cannot hold a lock, and `failure` says what kind of server it is. The sidecar does not use such endpoints, but checks
            them again every few seconds.
          enum: [unknown, answering, failing, refused, unsupported]
        failed_operation:
          description: The operation that failed last, if `health` is `failing`.
          enum:
            [null, probe, grant, observe, register, amend, invite, unregister, claim, move, hold, resume, announce, name_successor,
             read_successor, find,
             mark_reset, confirm, delete_lock, delete_held, revoke, keepalive, watch]
        failure:
          description: How the last operation failed, or, if `health` is `unsupported`, what kind of server the endpoint is.
          enum:
            - null
            - unavailable
            - timeout
            - lease_not_found
            - compacted
            - unauthenticated
            - permission_denied
            - no_space
            - corrupt
            - tls
            - unsupported
            - other
            - learner
            - grpc_proxy
            - kine
        version:
          type: [string, 'null']
          description: The etcd server's version, or null until the server has reported it.
    Name:
      type: object
      required: [name]
      additionalProperties: false
      properties:
        name:
          type: string
    Resigning:
      type: object
      required: [resigning, identity, term, cooldown_ms]
      additionalProperties: false
      properties:
        resigning:
          const: true
        identity:
          type: string
        term:
          type: integer
          minimum: 1
        cooldown_ms:
          type: integer
          minimum: 0
          maximum: 3600000
        to:
          type: string
          description: The candidate that leads next, if the request named one.
    JobRunFields:
      type: object
      required: [job, every_ms, run, by, slot, taken_at, starts, state, ended_at, exit_code, last_success]
      properties:
        job:
          type: string
          description: The job's name.
        every_ms:
          type: integer
          minimum: 10000
          description: The usual time from one run to the next.
        run:
          type: string
          description: The `run` parameter of the request that was granted this run.
        by:
          type: string
          description: The identity of the sidecar or machine that was granted this run.
        slot: &job_time
          type: string
          description: The scheduled time.
          pattern: '^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'
        taken_at: *job_time
        starts:
          type: integer
          minimum: 1
          description: >-
            How often this run was started. The value is 2 if a replica took the run over from a replica that died. A run with `again` or
            `retry_failed` begins at 1.
        state:
          description: >-
            `taken` means that a replica was granted the run, and nothing more is known. `lost` means that the run was stopped before it
            finished, or is no longer being renewed.
          enum: [taken, running, ended, lost]
        ended_at: &job_time_or_null
          type: [string, 'null']
          description: When the run ended or was lost.
          pattern: '^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'
        exit_code:
          type: [integer, 'null']
          minimum: 0
          maximum: 255
        last_success: *job_time_or_null
        trouble:
          description: >-
            What is wrong with the run. `hangs` means that it was still running at a later scheduled time, and so prevented that run.
          enum: [failed, lost, hangs]
        overdue_since:
          type: string
          description: Only in `GET /once`. Since when the job has had no success for one and a half intervals, or has only ever failed.
        reported_at:
          type: string
          description: When a problem with this job was last reported to an invocation, in the field `report`.
        renewed_at:
          type: string
          description: When the run was last renewed, if it has a `ttl` and its end is not known.
        ttl_ms:
          type: integer
          description: How long the run stays valid after `renewed_at`.
        program:
          type: string
          description: The `program` parameter of the request that was granted this run.
    JobRun:
      allOf:
        - $ref: '#/components/schemas/JobRunFields'
      unevaluatedProperties: false
    Jobs:
      type: object
      required: [jobs]
      additionalProperties: false
      properties:
        jobs:
          type: array
          maxItems: 1000
          items:
            $ref: '#/components/schemas/JobRun'
    JobAnswer:
      allOf:
        - $ref: '#/components/schemas/JobRunFields'
      type: object
      required: [yours]
      unevaluatedProperties: false
      properties:
        yours:
          type: boolean
          description: Whether you should run the job. True exactly when the status is 200.
        error:
          type: string
          description: Why you must not run the job, in one sentence.
        report:
          type: string
          description: >-
            A message that a run has failed, was lost, hangs or was missed, or that this one is skipped because it comes too soon after a
            run with another schedule or time zone. Log it or alert somebody, because no other invocation gets this message.
        warning:
          type: string
          description: >-
            A sign that the replicas may be configured differently. It appears if the last run had a different `program` or schedule, or
            if this replica has started the same scheduled time with a different `command_hash`. It
            also appears if this invocation is skipped and its `slot` (by default the sidecar's clock) is long after the run began. The
            threshold is a twentieth of the job's interval, but at least 50 seconds and at most 10 minutes.
        ask_again_in_ms:
          type: integer
          minimum: 0
          description: How long to wait before you repeat the request.
    Forgotten:
      type: object
      required: [forgotten, job]
      additionalProperties: false
      properties:
        forgotten:
          type: boolean
        job:
          type: string
    LockGrant:
      type: object
      required: [name, index, term, epoch, waited_ms, valid_for_ms]
      additionalProperties: false
      properties:
        name:
          type: string
        index: &lock_index
          type: integer
          minimum: 0
          maximum: 1023
          description: The slot of the semaphore that the owner holds. Without the parameter `of`, the index is 0.
        term: &lock_term
          type: integer
          minimum: 0
          description: The term (fencing token), which is above all earlier terms for the same name and index. Compare `epoch` first.
        epoch: &lock_epoch
          type: integer
          minimum: 0
          description: The `--epoch` of the holder's sidecar.
        waited_ms: &waited_ms
          type: integer
          minimum: 0
          description: How long the request waited in the sidecar, in milliseconds, rounded down.
        valid_for_ms: &grant_validity
          type: integer
          minimum: 1
          description: You may act until `waited_ms` + `valid_for_ms` after you sent the request. The value is rounded down.
    LockHeld:
      type: object
      required: [name, holder, error]
      additionalProperties: false
      properties:
        name:
          type: string
        holder:
          type: string
          description: >-
            The replica that holds the lock, or the first slot of a semaphore. If another local process is the holder, this is your own
            replica.
        error:
          type: string
    LockDoubt:
      type: object
      required: [error]
      additionalProperties: false
      properties:
        error:
          type: string
        known_in_ms:
          type: integer
          minimum: 0
          description: >-
            How long until the sidecar can decide without anybody's intervention. Missing if the sidecar cannot predict that time.
    LockHolders:
      type: object
      required: [locks, is_cut]
      additionalProperties: false
      properties:
        warnings:
          type: array
          description: Lasting conditions, such as a holder that has stopped renewing. Missing if there is none.
          items:
            type: string
        locks:
          type: array
          items:
            type: object
            required: [name, index, holder, term, epoch, since, pid, program]
            additionalProperties: false
            properties:
              name:
                type: string
              index: *lock_index
              holder:
                type: string
                description: The replica that holds the lock.
              term: *lock_term
              epoch: *lock_epoch
              since:
                type: string
                pattern: *time
                description: When the lock was acquired, by the holder's clock.
              pid:
                type: [integer, 'null']
                description: The holder's process id, as seen in its own container or on its machine. Null if the holder did not send `pid`.
              program:
                type: [string, 'null']
                description: The name of the holder's program, or null if the holder did not send `program`.
        is_cut:
          type: boolean
          description: Whether the list is truncated, so that more locks may be held than it shows.
    ShardList:
      type: object
      required: [shards, stopping, epoch, waited_ms, valid_for_ms, version]
      additionalProperties: false
      properties:
        shards: &shards
          type: array
          description: The member's shards, sorted by index.
          items:
            type: object
            required: [index, term]
            additionalProperties: false
            properties:
              index:
                type: integer
                minimum: 0
              term: *lock_term
        stopping:
          type: array
          description: >-
            With `stop_within`, the shards on which you must stop working because they move to another member. Each stays yours for its
            own `valid_for_ms`.
          items:
            type: object
            required: [index, term, valid_for_ms]
            additionalProperties: false
            properties:
              index:
                type: integer
                minimum: 0
              term: *lock_term
              valid_for_ms: *grant_validity
        epoch: *lock_epoch
        waited_ms: *waited_ms
        valid_for_ms: *grant_validity
        version:
          type: string
          description: An opaque id that changes whenever `shards` changes. Send it in the parameters `seen` and `stopped`.
    ShardGroups:
      type: object
      required: [groups, is_cut]
      additionalProperties: false
      properties:
        groups:
          type: array
          items:
            $ref: '#/components/schemas/ShardGroup'
        is_cut:
          type: boolean
          description: Whether the list is truncated, so that there may be more groups or members than it shows.
    ShardGroup:
      type: object
      required: [group, of, members, unowned]
      additionalProperties: false
      properties:
        group:
          type: string
        of:
          type: integer
          minimum: 1
        members:
          type: array
          description: The group's members, oldest first.
          items:
            type: object
            required: [holder, epoch, since, shards, state, failing, failing_count]
            additionalProperties: false
            properties:
              holder:
                type: string
                description: The replica in which the member runs.
              epoch: *lock_epoch
              since:
                type: string
                pattern: *time
                description: When the member joined, by its replica's clock.
              shards: *shards
              state:
                enum: [working, leaving, unhealthy]
                description: The member's state.
              failing:
                type: array
                description: The member's shards whose work fails or cannot start. Only the 16 lowest indexes are listed.
                items:
                  type: integer
              failing_count:
                type: integer
        unowned:
          type: array
          description: The shards that no member has.
          items:
            type: integer
    Probe:
      type: object
      required: [status]
      additionalProperties: false
      properties:
        status:
          enum: [alive, ready]
    Error:
      type: object
      required: [error]
      additionalProperties: false
      properties:
        error:
          type: string
          minLength: 1
          description: A human-readable error message.
