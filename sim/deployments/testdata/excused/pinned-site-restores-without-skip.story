# Before its upgrade is finalized, a site restores a stream without a skip, and the command says so. An open reader then misses messages.

site hub pinned
stream S0 subjects=[a.>]
consume C0 mode=ordered stream=S0
backup hub
publish a.x
restore S0
publish a.x
