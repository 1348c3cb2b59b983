#!/usr/bin/env bash
# Sets the state of a server through HAProxy's runtime API.
#
# Usage: haproxy.sh HOST:PORT BACKEND/SERVER drain|ready
set -euo pipefail

exec 3<>"/dev/tcp/${1%:*}/${1##*:}"
echo "set server $2 state $3" >&3
# HAProxy answers with an empty line, or says what is wrong.
answer=$(cat <&3)
echo "${answer:-$2 is in state $3}"
[ -z "$answer" ]
