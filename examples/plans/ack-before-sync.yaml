# Do three replicas make it safe to acknowledge before the sync? Not if all of them lose power: this plan fails, because acknowledged
# messages are lost. Remove unsafe_ack_before_sync, and it passes.
unsafe_ack_before_sync: 2m
streams:
  - {name: PAYMENTS, replicas: 3}
clients:
  - {publish: PAYMENTS, every: 50ms}
faults:
  - {at: 5s, power_cut: all, for: 2s}
