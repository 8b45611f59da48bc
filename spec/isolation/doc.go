// Package isolation tests that accounts share exactly what they export and import.
//
// A case is a random set of accounts, exports, imports, mappings, users with permissions, subscriptions and publishes. A naive
// specification, which shares no code with the server, computes which subscription receives which message under which subject. The
// tests hold Weir to it, on one to three servers and across reloads, and hold the reference server to it as well.
//
//	make isolation                                                       # 1,000,000 cases, 10,000 of them on the reference server too
//	ISOLATION_FROM=N ISOLATION_CASES=1 go test ./spec/isolation -run Weir   # case N alone
package isolation
