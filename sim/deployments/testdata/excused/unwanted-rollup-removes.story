# An interest stream carries out a rollup that no reader wants, without storing it.

stream S0 allow_rollup_hdrs retention=interest subjects=[a.>]
consume C0 filter_subject=a.x mode=nowait stream=S0
publish a.x
publish a.y rollup=all
