#!/usr/bin/env bash
# A released name for this soak. "./bfs bench files --systems BFS,BFS-PR" measures what recoveries cost.
exec "$(dirname "$(readlink -f "$0")")/soak.sh" --faults watchdog --window 60 --minutes 10 "$@"
