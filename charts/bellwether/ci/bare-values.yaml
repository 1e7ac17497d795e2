# As in the tutorial: the poller and a trial etcd.
etcd:
  trial:
    enabled: true
