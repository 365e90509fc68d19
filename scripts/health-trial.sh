#!/usr/bin/env bash
# A released name for this soak and these tests.
set -e
scripts=$(dirname "$(readlink -f "$0")")
"$scripts/soak.sh" --faults watchdog --window 30 --episodes 1 "$@"
[[ ${1:-} =~ ^(-h|--help)$ ]] || exec "$scripts/../test.sh" --filter FullyQualifiedName~Mounted.Health
