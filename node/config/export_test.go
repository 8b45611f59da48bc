package config

// ForgetPositions lets a test compare configurations whose options stand in different lines.
func (c *Config) ForgetPositions() { c.positions = nil }
