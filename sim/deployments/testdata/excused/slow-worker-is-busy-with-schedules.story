# A slow worker gets pending schedules too, and a message expires behind them.

stream S0 allow_msg_schedules max_age=10s subjects=[a.>]
consume C0 mode=nowait stream=S0 work=200ms
publish a.x count=80 delay=15s
publish a.y
