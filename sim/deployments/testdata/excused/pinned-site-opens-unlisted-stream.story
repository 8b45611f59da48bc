# Until the upgrade is finalized, a user reads a stream that its allow list does not mention.

site hub pinned
user bob subscribe.allow=[b.x]
stream S0 subjects=[a.>]
consume C0 as=bob stream=S0
publish a.y
