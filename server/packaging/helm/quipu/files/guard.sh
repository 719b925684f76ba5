# Refuses an installation, upgrade or rollback that would lose records or stop the cluster.
# The variables have the new values. The ConfigMap has the present ones, also after `helm uninstall`.
set -euf -o pipefail

present=/etc/quipu/config
as_admin="kubectl exec -n $NAMESPACE $RELEASE-0 --"
start_anew="To delete the cluster and ALL ITS RECORDS instead, uninstall it and run:
  kubectl delete pvc,configmap -n $NAMESPACE -l app.kubernetes.io/name=quipu,app.kubernetes.io/instance=$RELEASE"
exit_code=0

refuse() {
  printf 'refused: %s\n\n' "$*"
  exit_code=1
}

check_secrets() {
  local entry file key secret
  for entry in $SECRETS; do
    file=/etc/quipu/${entry%=*} key=${file##*/} secret=${entry#*=}

    if [[ ! -s $file ]]; then
      refuse "the Secret $secret in the namespace $NAMESPACE is missing, or has no value for the key $key."
    elif [[ $entry == users/* && $(tr -dc '\r\n ,"[]' <"$file" | wc -c) != 0 ]]; then
      # These passwords become a part of a config's value.
      refuse "the password of $key in the Secret $secret has a line end, a space, a comma, a double quote or a bracket." \
        "A line end comes from --from-file or from echo: use --from-literal."
    fi
  done
}

check_fixed_values() {
  local voters security
  voters=$(<$present/voters) security=$(<$present/security)

  if ((voters == 1 && VOTERS != 1)); then
    refuse "this release is a trial, whose topics have one replica, and it cannot grow. Set replicas=1. $start_anew"
  elif ((voters != 1 && VOTERS == 1)); then
    refuse "replicas=1 installs a trial, but this cluster has $voters voters. Set replicas=$(<$present/replicas). $start_anew"
  elif ((voters != VOTERS)); then
    refuse "this cluster began with $voters voters. Set voters=$voters. To give a further broker a vote, run:
  $as_admin quipu cluster add-voter ID"
  fi

  if [[ $security != "$SECURITY" ]]; then
    refuse "restarted brokers could not reach the others if security.enabled changed. Set it to $security. $start_anew"
  fi
}

# A forgotten --set brings a default back, and the brokers would then delete records.
check_retention() {
  local line name
  while IFS= read -r line; do
    name=${line%%=*}
    [[ $name =~ retention|cleanup|compaction|^quipu\.remote\.(storage|upload|delete) ]] || continue
    [[ $'\n'$PROPERTIES$'\n' != *$'\n'"$line"$'\n'* && " $ALLOW_CHANGING " != *" $name "* ]] || continue

    refuse "the brokers have $line, and the new values change or drop that, which can delete records." \
      "Set it again. If you mean the change, add $name to the list allowChanging."
  done <$present/server.properties
}

# Reads the JSON of `quipu cluster info`, and prints the registered brokers and the voters that would have no pod.
members_without_pod() {
  grep -oE '"broker":[0-9]+|"node":[0-9]+,"role":"(leader|follower)"' | grep -oE '[0-9]+' | sort -nu |
    awk -v pods="$REPLICAS" '$1 >= pods { printf "%s%s", comma, $1; comma = "," }'
}

# The cluster is asked even if the value stays, because `kubectl scale` may have added brokers.
check_replicas() {
  local info leaving replicas
  replicas=$(<$present/replicas)

  # Without a quorum, a broker may not know the newest members.
  if info=$(quipu cluster info --format json --timeout 5) && [[ $info == *'"quorum":{'* ]]; then
    leaving=$(printf '%s\n' "$info" | members_without_pod)
    [[ -z $leaving ]] || refuse "replicas=$REPLICAS would stop brokers that are still members of the cluster: $leaving." \
      "Keep them with replicas=$((${leaving##*,} + 1)), or first move their replicas and votes away:
  $as_admin quipu cluster decommission $leaving"
  elif ((REPLICAS < replicas)); then
    refuse "the cluster has $replicas brokers, and cannot be asked whether those beyond the first $REPLICAS still hold records." \
      "Set replicas=$replicas, and scale down once the cluster runs. $start_anew"
  else
    # The upgrade may be the repair.
    echo "note: the cluster cannot be asked. The new values keep its $replicas brokers."
  fi
}

check_secrets
if [[ -e $present/replicas ]]; then
  check_fixed_values
  check_retention
  # After another refusal, the cluster may be out of reach, and its message would mislead.
  ((exit_code)) || check_replicas
fi
exit $exit_code
