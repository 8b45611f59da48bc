package subject

import "strings"

// Cost estimates the work of adding patterns to an index, or of removing them. The unit is that of the budget of a Scan.
func Cost(patterns ...string) (units int) {
	const each, bytesPerUnit = 3, 32
	for _, pattern := range patterns {
		units += each + strings.Count(pattern, ".") + len(pattern)/bytesPerUnit
	}
	return units
}

// Take removes patterns from the front of a list and returns them, until their Cost has used up the budget. It takes at least one, so that
// any budget makes progress.
func Take(list *[]string, budget *int) (taken []string) {
	n := 0
	for ; n < len(*list) && (n == 0 || *budget > 0); n++ {
		*budget -= Cost((*list)[n])
	}
	taken, *list = (*list)[:n], (*list)[n:]
	return taken
}
