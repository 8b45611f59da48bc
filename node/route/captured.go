package route

import "slices"

// Captured reports whether a stream, the JetStream API or a service import takes messages on the subject, here or at another server.
func (t *Table) Captured(to []byte) bool {
	result := t.Match(to)
	return slices.ContainsFunc(result.Plain, func(s *Sub) bool { return s.Home && !s.Upstream }) || result.groupNamed(HomeGroup) != nil
}
