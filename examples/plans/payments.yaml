# Is each payment stored once if the leader is killed? No: this plan fails, because a retry without a message id can be stored twice.
clients:
  - publish: PAY
    every: 1s
    retries: unlimited
    expect: {duplicates: 0, longest_stall: 8s}
faults:
  - {at: 2s, kill: leader, for: 2s}
