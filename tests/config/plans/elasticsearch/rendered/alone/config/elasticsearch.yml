cluster.name: logs
node.name: elasticsearch-1
network.host: 10.0.1.1
http.port: 9200
path.data: /hab/svc/elasticsearch/data
discovery.seed_hosts: ["10.0.1.1:9300"]
cluster.initial_master_nodes: "elasticsearch-1"
indices:
  query:
    bool:
      max_clause_count: 2048
action:
  auto_create_index: +logs-*,-*
  destructive_requires_name: true
