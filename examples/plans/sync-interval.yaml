# Do three replicas make sync_interval safe? Not if all of them lose power: this plan fails, because acknowledged messages are lost.
# Remove sync_interval, and it passes.
sync_interval: 2m
streams:
  - {name: PAYMENTS, replicas: 3}
clients:
  - {publish: PAYMENTS, every: 50ms}
faults:
  - {at: 5s, power_cut: all, for: 2s}
