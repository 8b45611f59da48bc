# Reads the events of `go test -json`. It prints a line for each package as that package ends, and the output of all failed tests at the
# end, where the reader will look for it. If the variable total is the number of packages, each line also says how many have ended.

# text returns a field of the current event, without the escapes of JSON.
function text(name,    rest, value, escape) {
	if (!match($0, "\"" name "\":\"")) return ""
	rest = substr($0, RSTART + RLENGTH)
	while (match(rest, /["\\]/)) {
		value = value substr(rest, 1, RSTART - 1)
		if (substr(rest, RSTART, 1) == "\"") break

		escape = substr(rest, RSTART, substr(rest, RSTART + 1, 1) == "u" ? 6 : 2)
		value = value (escape in unescaped ? unescaped[escape] : escape)
		rest = substr(rest, RSTART + length(escape))
	}
	return value
}

BEGIN {
	unescaped["\\n"] = "\n"
	unescaped["\\t"] = "\t"
	unescaped["\\\""] = "\""
	unescaped["\\\\"] = "\\"
	unescaped["\\u003c"] = "<"
	unescaped["\\u003e"] = ">"
	unescaped["\\u0026"] = "&"
}

!/^\{/ { print; next }

{
	action = text("Action")
	package = text("Package")
	test = text("Test")
	key = package SUBSEP test
}

action == "build-output" { failures = failures text("Output") }

action == "output" {
	line = text("Output")
	if (test == "" && line ~ /^(ok  |FAIL)\t/) {
		if (total) printf "%3d of %d  ", ended + 1, total
		printf "%s", line
		fflush()
	}
	if (line !~ /^=== (RUN|PAUSE|CONT|NAME) /) output[key] = output[key] line
}

# A test that hangs, or whose process exits, gets no result. Its output is all that says why its package has failed.
action == "fail" && test == "" {
	for (unfinished in output) {
		if (index(unfinished, key) == 1 && unfinished != key) {
			failures = failures "=== unfinished: " package " " substr(unfinished, length(key) + 1) "\n" output[unfinished]
		}
	}
}

action == "fail" { failures = failures (test == "" ? "" : "=== failed: " package " " test "\n") output[key] }

action ~ /^(pass|fail|skip)$/ {
	delete output[key]
	if (test == "") ended++
}

END { if (failures != "") printf "\n== what has failed\n%s", failures }
