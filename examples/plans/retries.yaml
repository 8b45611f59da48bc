# Is it safe to retry a publish that has timed out? Only with a message id: the first publisher stores duplicates, and the second does not.
duration: 10s
streams:
  - {name: EVENTS, replicas: 3}
clients:
  - {publish: EVENTS, timeout: 500ms, retries: unlimited, server: follower}
  - {publish: EVENTS, timeout: 500ms, retries: unlimited, server: follower, msg_id: true}
faults:
  - {at: 2s, pause: leader, for: 3s}
