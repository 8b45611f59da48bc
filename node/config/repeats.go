package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"weir/node/config/syntax"
)

// A key that is repeated replaces its earlier value. That is how a file overrides a port after an include, but it also lets a second block
// drop a password. Merging the blocks instead would change what such a file has meant, and move a running server's store directory.

// guardedKeys hold a login or a restriction, which a repetition must leave as it is.
var guardedKeys = strings.Fields(`user username password pass token nkey seed creds credentials account acc local no_auth_user default_sentinel
	key ek encryption_key prev_key prev_ek prev_encryption_key xkey issuer auth_users allowed_accounts accounts ca_file pinned_certs
	operator operators roots root root_operators root_operator trusted trusted_keys resolver_pinned_accounts
	publish pub import subscribe sub export allow allow_responses allow_response publish_allow_responses
	allowed_connection_types connection_types clients allowed_origins allowed_origin allow_origins allow_origin origins origin
	http_allowed_origins`)

// listKeys take either a list or one item, and may only gain items.
var listKeys = strings.Fields("deny deny_imports deny_import deny_exports deny_export")

// strictValues gives the value with which a switch restricts. A repetition may turn the restriction on, but not off.
var strictValues = map[string]bool{
	"verify": true, "verify_and_map": true, "verify_cert_and_check_known_urls": true, "same_origin": true, "check_reads": true,
	"allow_non_tls": false, "no_tls": false, "insecure": false,
}

// mergingBlocks are the top-level blocks that add to each other if their keys are spelled differently, as "ws" and "websocket" are.
var mergingBlocks = strings.Fields("authorization accounts jetstream cluster websocket leafnodes mqtt")

// addingOptions add their items to those under another spelling of the key.
var addingOptions = strings.Fields("remotes url urls exports imports")

// checkRepeats refuses each repetition of v's key that loses something. option is the key in lower case, or "" if the user chose the key.
func (v value) checkRepeats(option string) {
	if len(v.node.Replaced) == 0 || v.d.repeatsChecked[v.node] { // a block in a variable is read once for each use
		return
	}
	v.d.repeatsChecked[v.node] = true
	history := append(slices.Clone(v.node.Replaced), v.node)
	for i, later := range history[1:] {
		v.refuseLoss(history[i], later, loss(option, history[i], later))
	}
}

// checkSynonym refuses an entry that sets the same option as an earlier one under another spelling, if that loses something.
func (v value) checkSynonym(f *field, earlier value, topLevel bool) {
	option, _, _ := strings.Cut(f.names, " ")
	if v.variable || earlier.variable || slices.Contains(addingOptions, option) {
		return
	}
	if !topLevel || !slices.Contains(mergingBlocks, option) {
		v.refuseLoss(earlier.node, v.node, loss(option, earlier.node, v.node))
		return
	}
	was, _ := earlier.raw.(map[string]any)
	now, _ := v.raw.(map[string]any)
	v.refuseLoss(earlier.node, v.node, blockLoss(was, now, true))
}

func (v value) refuseLoss(earlier, later *syntax.Value, lost string) {
	if lost == "" {
		return
	}
	correction := "keep only one of the two"
	switch earlier.Data.(type) {
	case map[string]any:
		correction = "join the two into one block"
	case []any:
		correction = "join the two into one list, or keep only one"
	}
	if strings.EqualFold(v.key, "jetstream") {
		correction = v.storeCorrection(earlier, later, correction)
	}
	v.file, v.line, v.column = later.File, later.Line, later.Column
	v.problem("%q is already set at %s:%d, and setting it again would %s; %s", v.key, earlier.File, earlier.Line, lost, correction)
}

// loss says what is lost if the later value of an option replaces the earlier one, or returns "". It names keys, but no values.
func loss(option string, earlier, later *syntax.Value) string {
	if was, ok := earlier.Data.(map[string]any); ok {
		now, _ := later.Data.(map[string]any)
		word, _ := later.Data.(string)
		if option == "jetstream" && (later.Data == false || strings.HasPrefix(strings.ToLower(word), "disable")) {
			return "" // switching it off is meant to end all its settings
		}
		return blockLoss(was, now, false)
	}

	_, isList := earlier.Data.([]any)
	strict, isSwitch := strictValues[option]
	switch {
	case slices.Contains(guardedKeys, option):
		if !later.Variable && syntax.Digest(earlier) != syntax.Digest(later) {
			return "replace a login, a key or a restriction"
		}
	case isSwitch:
		if earlier.Data == strict && later.Data != strict {
			return "lift a restriction"
		}
	case isList, slices.Contains(listKeys, option):
		kept := map[string]bool{}
		for _, item := range asList(later) {
			kept[syntax.Digest(item)] = true
		}
		if slices.ContainsFunc(asList(earlier), func(item any) bool { return !kept[syntax.Digest(item)] }) {
			return "drop an item of the list"
		}
	}
	return ""
}

// blockLoss is loss for the entries of two blocks. If the blocks merge, an entry that the later one lacks is not lost.
func blockLoss(was, now map[string]any, merge bool) string {
	var dropped, losses []string
	for _, key := range slices.Sorted(maps.Keys(was)) {
		earlier := was[key].(*syntax.Value)
		later, kept := now[key].(*syntax.Value)
		overridden := key == "listen" && now["host"] != nil && now["port"] != nil // the same address option, in two parts
		if !kept && !merge && !earlier.Variable && !overridden {
			dropped = append(dropped, strconv.Quote(key))
		}
		option := strings.ToLower(key)
		if !kept || merge && slices.Contains(addingOptions, option) {
			continue
		}
		if lost := loss(option, earlier, later); lost != "" {
			losses = append(losses, fmt.Sprintf("%s in %q", lost, key))
		}
	}
	if len(dropped) > 0 {
		losses = slices.Insert(losses, 0, "drop "+enumerate(dropped, ", "))
	}
	return enumerate(losses, ", and ")
}

// namedMax bounds a list in a message. It is above the number of options of a block, but a block of accounts may have thousands of entries.
const namedMax = 100

func enumerate(items []string, separator string) string {
	if len(items) > namedMax {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:namedMax], separator), len(items)-namedMax)
	}
	return strings.Join(items, separator)
}

// storeCorrection extends the usual correction of a repeated jetstream block, because joining the blocks may start an empty server.
func (v value) storeCorrection(earlier, later *syntax.Value, usual string) string {
	dir, key := setting(v.node, storeDirNames), setting(v.node, keyNames)
	dropsDir, dropsKey := dir == nil && setting(earlier, storeDirNames) != nil, key == nil && setting(earlier, keyNames) != nil
	if merged := !slices.Contains(v.node.Replaced, earlier); merged || !dropsDir && !dropsKey {
		return usual + ", but keep the store_dir and key of the later one if a server has stored data with this file"
	}

	which, where := "later", "in the default store directory (unless -sd or a store_dir outside the block names another)"
	if later != v.node {
		which = "last"
	}
	if dir != nil {
		where = fmt.Sprintf("in the store_dir at %s:%d", dir.File, dir.Line)
	}
	if key == nil {
		where += ", without encryption"
	}
	join := "join the two into one block, with the store_dir that holds the data"
	if dropsDir {
		join = "stop the server, move the data to the earlier store_dir, and join the two into one block; without the move, " +
			"the server starts empty"
	}
	return fmt.Sprintf("only the %s block has been in effect, so a server that has run with this file has its data %s. "+
		"Either delete the earlier block to go on as before, or %s", which, where, join)
}

// setting returns the entry of a block that has one of the names, or nil.
func setting(block *syntax.Value, names string) *syntax.Value {
	entries, _ := block.Data.(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		if isOneOf(key, names) {
			return entries[key].(*syntax.Value)
		}
	}
	return nil
}

// isOneOf reports whether a key, in any case, is among names that are separated by spaces.
func isOneOf(key, names string) bool {
	return slices.Contains(strings.Fields(names), strings.ToLower(key))
}

func asList(v *syntax.Value) []any {
	if list, ok := v.Data.([]any); ok {
		return list
	}
	return []any{v}
}
