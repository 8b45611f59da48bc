// Package grammar has the tests that compare Weir's parser of configuration files with that of nats-server, which they call the library.
package grammar
