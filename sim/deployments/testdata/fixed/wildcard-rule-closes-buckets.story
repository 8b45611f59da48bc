# Fixed: a subscribe rule that begins with wildcards makes every bucket look empty, or closes it.

user bob subscribe.allow=[*.*.rpc.>]
bucket K
put K
list K as=bob
