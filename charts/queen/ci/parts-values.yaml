# A managed PostgreSQL, with the host in the values, credentials in a secret, and verified TLS.
database:
  existingSecret: queen-db
  host: db.example.com
  port: 5433
  name: queen
  user: queen
  secretKeys:
    uri: ""
  maxConnections: 200
  tls:
    enabled: true
    verify: true
    caSecret:
      name: queen-db-ca
      key: ca.crt
