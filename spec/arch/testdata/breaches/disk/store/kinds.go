package store

type nameless uint8

const (
	first nameless = iota
	second
)

type outdated uint8

const (
	known outdated = iota
	added
)
