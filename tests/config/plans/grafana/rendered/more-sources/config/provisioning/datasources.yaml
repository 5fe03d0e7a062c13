apiVersion: 1
datasources:
  - {
  "name": "Loki",
  "type": "loki",
  "jsonData": {
    "maxLines": 100
  }
}
