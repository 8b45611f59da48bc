# This is payments.yaml with message ids. The stream recognizes a retry, so the plan passes.
clients:
  - publish: PAY
    every: 1s
    retries: unlimited
    msg_id: true
    expect: {duplicates: 0, longest_stall: 8s}
faults:
  - {at: 2s, kill: leader, for: 2s}
