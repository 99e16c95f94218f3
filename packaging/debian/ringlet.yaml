# Configuration of the node that `systemctl start ringlet` runs. Options have the same names as in cassandra.yaml.
# `ringlet config --config /etc/ringlet/ringlet.yaml` describes each option and shows its effective value.
# Run `systemctl restart ringlet` after a change.

# cluster_name: Test Cluster

# By default only this machine can reach the node. For remote access, set the node's address, a file with the secret
# that all nodes share (head -c 32 /dev/urandom | base64; owner ringlet, mode 0600), and password authentication for CQL
# clients.
listen_address: 127.0.0.1
rpc_address: 127.0.0.1
# Without an authenticator, CQL admits only root and the members of these groups (adduser NAME ringlet).
loopback_groups: ringlet
# cluster_secret_file: /etc/ringlet/secret
# authenticator: PasswordAuthenticator

# Members of the cluster to join.
# seeds: 192.0.2.1,192.0.2.2
