# How long do the readers of a bucket wait if their own server loses power? The first reader has the default ping interval of two minutes,
# and waits until the machine is back. The second reader moves to another server within 15 seconds.
duration: 70s
buckets:
  - {name: CONFIG, replicas: 3}
clients:
  - {put: CONFIG, every: 500ms, server: follower}
  - {get: CONFIG, every: 500ms, server: leader}
  - {get: CONFIG, every: 500ms, server: leader, ping_interval: 5s}
faults:
  - {at: 2s, power_cut: leader, for: 45s}
