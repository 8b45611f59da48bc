# What happens to a job if its worker dies? Another worker gets it, but only after ack_wait. A job that gets a NAK comes again at once.
duration: 10s
streams:
  - {name: JOBS, retention: workqueue}
clients:
  - {publish: JOBS, every: 500ms}
  - {consume: JOBS, count: 3, work: 600ms, ack_wait: 5s, nak: 10%}
faults:
  - {at: 2s, kill_workers: JOBS, count: 1, for: 3s}
