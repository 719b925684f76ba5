# Stores the users of the mounted Secret in the cluster. It deletes none, and may run again at any time.
set -eu

# A new cluster needs a while to form.
patience=--timeout=240

for file in /etc/quipu/users/*; do
  user=${file##*/}
  # The brokers have created admin, and this script authenticates with its password.
  [[ $user == admin ]] || quipu user set "$user" --mechanism SCRAM-SHA-512 $patience <"$file"
done

if [[ $HAS_REGISTRY == true ]]; then
  allow() { quipu acl add --allow registry $patience "$@"; }
  allow --topic _schemas --operation Read --operation Write --operation Create --operation DescribeConfigs
  allow --topic __schemas_ids --operation Read --operation Write --operation Create
  allow --transactional-id quipu-schema-registry-_schemas --operation Write
  allow --group schema-registry --topic __consumer_offsets --operation Describe
fi

# Fails if the Secret's password for admin is not the cluster's, also when the Secret has no other user.
quipu user list $patience
