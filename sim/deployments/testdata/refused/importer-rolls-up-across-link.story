# A rollup of a whole stream crosses a link only if its sender may purge all streams.

site shop
account A service_import
device D0 at=shop subject=b.>
listen b.>
publish b.x as=guest count=2 every=1s rollup=all
