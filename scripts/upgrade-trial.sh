#!/usr/bin/env bash
# A released name for these tests.
exec "$(dirname "$(readlink -f "$0")")/../test.sh" --filter FullyQualifiedName~Mounted.UpgradeTests "$@"
