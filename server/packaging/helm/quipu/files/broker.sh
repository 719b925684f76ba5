# Starts the broker of a pod, with the pod's ordinal as its id and the pod's zone as its rack.
set -euf

refuse() {
  echo "error: $*" >&2
  exit 1
}

# Prints the zone whose patterns in zones.nodes match this pod's node.
listed_zone() {
  local entry found=
  for entry in $NODES_OF_ZONES; do
    [[ $NODE == ${entry#*=} ]] || continue
    [[ -z $found || $found == "${entry%%=*}" ]] || refuse "zones.nodes has node $NODE in both $found and ${entry%%=*}"
    found=${entry%%=*}
  done
  echo "$found"
}

id=${POD##*-}
flags=(--node-id "$id")

# The address of a voter is in the list of voters.
((id < VOTERS)) || flags+=(--peer-advertise "$HOST:9192")

# NODE is set only with zones.enabled.
if [[ -v NODE ]]; then
  zone=${ZONE:-$(listed_zone)}
  [[ $zone ]] || refuse "the zone of node $NODE is unknown: pod $POD has no label topology.kubernetes.io/zone, which" \
    "Kubernetes copies from the node since 1.35. List the node in zones.nodes, or set zones.enabled=false to run without racks."
  flags+=(--set "broker.rack=$zone")
fi

exec quipu serve "${flags[@]}"
