# The import of a service gives no right to empty a stream that has other subjects too.

account A service_import
stream S0 allow_rollup_hdrs subjects=[a.>,b.>]
listen b.>
publish b.x as=guest rollup=all
