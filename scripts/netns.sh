#!/usr/bin/env bash
# Builds networks of namespaces for the soak, the benchmarks, the tests and the trials; as root. A host is the file on
# which its namespace is mounted: "nsenter --net=HOST" enters it, and unmounting the file removes it.
#   netns.sh switch                        makes the bridge "switch" in the caller's namespace
#   netns.sh host HOST                     makes a host that has only loopback
#   netns.sh plug HOST PORT ADDRESS...     makes a host whose eth0 is linked to a new port of the switch
#   netns.sh adopt HOST DEVICE ADDRESS...  makes a host whose eth0 is one of the caller's devices
#   netns.sh nat HOST ROUTER               makes a host 10.0.0.2 behind another, which forwards ports 7000 to 7099,
#                                          maps other ports at random, and has no NAT loopback
set -euo pipefail

on() { nsenter --net="$1" "${@:2}"; }

switch() {
  ip link set lo up
  ip link add name switch up type bridge
}

host() {
  touch "$1"
  unshare --net="$1" ip link set lo up
}

# bring_up HOST ADDRESS...
bring_up() {
  local address
  on "$1" ip link set eth0 txqueuelen 1000 up
  for address in "${@:2}"; do
    case $address in
      *:*) on "$1" ip address add "$address" dev eth0 nodad ;;
      *) on "$1" ip address add "$address" dev eth0 ;;
    esac
  done
}

plug() {
  host "$1"
  ip link add name "$2" master switch up type veth peer name eth0 netns "$1"
  bring_up "$1" "${@:3}"
}

adopt() {
  host "$1"
  ip link set "$2" netns "$1" name eth0
  bring_up "$1" "${@:3}"
}

nat() {
  host "$1"
  on "$2" ip link add name inside up type veth peer name eth0 netns "$1"
  on "$2" ip address add 10.0.0.1/24 dev inside
  bring_up "$1" 10.0.0.2/24
  on "$1" ip route add default via 10.0.0.1
  on "$2" sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
  on "$2" nft 'table ip nat {
    chain in {
      type nat hook prerouting priority dstnat
      iifname eth0 udp dport 7000-7099 dnat to 10.0.0.2
      iifname eth0 tcp dport 7000-7099 dnat to 10.0.0.2
    }
    chain out { type nat hook postrouting priority srcnat; oifname eth0 masquerade random; }
  }'
}

case "${1:-}" in
  switch | host | plug | adopt | nat) "$@" ;;
  *) sed -n '2,9s/^# //p' "$0" >&2; exit 2 ;;
esac
