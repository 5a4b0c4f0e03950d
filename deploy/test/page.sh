#!/usr/bin/env bash
# Runs the commands that a page of the manual shows.
# shellcheck disable=SC2154 # common.sh sets $work

# transcript PAGE HEADING prints a section's sh and console blocks, with "$ " before every command.
# It skips the subsections that are named "Without Docker".
transcript() {
	awk -v heading="$2" '
		/^```/ { block = block ? "" : $0; next }
		!block && /^#/ {
			if ($0 == heading) level = length($1); else if (length($1) <= level) level = 0
			skip = /Without Docker$/
		}
		!level || skip || block !~ /^```(sh|console)$/ { next }
		sub(/\\$/, "") { start = start $0; next }
		{ print (block == "```sh" ? "$ " : "") start $0; start = "" }' "$1"
}

# run_shown COMMAND OUTPUT runs a command in this shell. If the page shows its output, that must match.
# "..." stands for any text.
run_shown() {
	local status=0
	echo "\$ $1"
	eval "$1" >"$work/stdout" 2>"$work/stderr" || status=$?
	# pulsectl exits with 3 when it finds a problem, which is expected if the page shows that problem.
	[[ $status == 0 || $status == 3 && -n $2 ]] || fail "$1 exited with $status: $(cat "$work"/std{out,err})"
	# shellcheck disable=SC2053 # the output is a pattern
	[[ -z $2 || $(<"$work/stdout")$'\n' == ${2//.../*} ]] ||
		fail "$1 printed '$(cat "$work"/std{out,err})', but the page shows '$2'"
}

# follow PAGE HEADING runs a section's commands in order.
follow() {
	local lines line command='' output=''
	mapfile -t lines < <(transcript "$@")
	((${#lines[@]})) || fail "$1 has no commands under '$2'"
	shopt -s expand_aliases
	for line in "${lines[@]}"; do
		if [[ $line == '$ '* ]]; then
			[[ -z $command ]] || run_shown "$command" "$output"
			command=${line#'$ '} output=''
		else
			output+=$line$'\n'
		fi
	done
	run_shown "$command" "$output"
}
