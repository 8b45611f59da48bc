# An interest stream copies a message, and at once a rollup that no reader wants. It carries out the rollup, without storing it.

account A copy_import
stream S0 allow_rollup_hdrs subjects=[a.>]
stream S1 allow_rollup_hdrs as=guest from=[S0] retention=interest
publish a.x
consume C2 filter_subject=*.x stream=S1
publish a.y rollup=all
