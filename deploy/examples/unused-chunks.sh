#!/bin/bash
# Usage: unused-chunks.sh BUCKET [SECONDS]
#
# Prints the subjects of the chunks that no object of an object store uses, and changes nothing. It skips the uploads that have stored a
# chunk in the last SECONDS, by default an hour. See "Unused chunks" in docs/buckets.md.
set -euo pipefail
bucket=$1
cutoff=$(($(date +%s) - ${2:-3600}))
get() { nats request --raw "\$JS.API.STREAM.MSG.GET.OBJ_$bucket" "$1"; }

# Read the metadata in the order of the stream, so that no rename can hide an object.
used=$(mktemp)
seq=1
while true; do
  reply=$(get '{"seq":'$seq',"next_by_subj":"$O.'$bucket'.M.>"}')
  [ "$(jq .error.err_code <<<"$reply")" = 10037 ] && break
  seq=$(jq -e .message.seq <<<"${reply:-null}")
  seq=$((seq + 1))
  jq -r '.message.data | @base64d | fromjson | select(.deleted | not) | .nuid' <<<"$reply" >>"$used"
done

# Print the other subjects of chunks, unless their upload may still be running.
nats stream subjects --json "OBJ_$bucket" "\$O.$bucket.C.*" | jq -r '. // {} | keys[]' | while read -r subject; do
  grep -qxF -- "${subject##*.}" "$used" && continue
  get '{"last_by_subj":"'$subject'"}' |
    jq -r --argjson cutoff $cutoff '.message // empty | select((.time[:19] + "Z" | fromdate) < $cutoff) | .subject'
done
