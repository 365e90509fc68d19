#!/usr/bin/env bash
# A released name for this soak.
exec "$(dirname "$(readlink -f "$0")")/soak.sh" --faults nat,address,move,stop,recover --episodes 12 "$@"
