# The settings of this node. `strata config reference` explains each; a key that is unknown keeps the node from starting.
#
# As it stands, this is a node of its own that only this machine reaches. To form a cluster, give each of its machines an
# id, an address, a certificate, and the others as peers, before their first start:
#
#   id: node1
#   address: 0.0.0.0:9092
#   advertise: node1.example
#   peers: [node2.example:9092, node3.example:9092]
#   peer: {port: 9093}
#   tls: {certificate: /etc/strata/node1.pem, key: /etc/strata/node1.key, authority: /etc/strata/ca.pem}
strata:
  address: 127.0.0.1:9092
  http: 127.0.0.1:8080
  resp: 127.0.0.1:6379
  data: /var/lib/strata/data
