# Fixed: the limit max_consumers stops mirrors and sources at other sites.

site shop
account A jetstream.max_consumers=1
stream S0 subjects=[a.*]
publish a.x
stream S1 at=shop from=[S0] from.opt_start_seq=3
stream S2 at=shop from=[S1,S0]
