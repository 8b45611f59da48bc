package check

// ApplyRules lets tests compare the rules with the search, which Check combines.
var ApplyRules = applyRules
