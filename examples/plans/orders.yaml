# What happens to a work queue if its leader is cut off, and then a follower loses power?
servers: 3
duration: 20s
streams:
  - name: ORDERS
    retention: workqueue
    replicas: 3
clients:
  - publish: ORDERS
    every: 20ms
  - consume: ORDERS
    ack_wait: 5s
    count: 2
faults:
  - {at: 2s, partition: leader, for: 4s}
  - {at: 3s, power_cut: follower, for: 1s}
