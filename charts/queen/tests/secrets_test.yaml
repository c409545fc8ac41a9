suite: secrets
templates: [broker/workload.yaml, secret-database.yaml, secret-hints.yaml]
tests:
  - it: reads a whole URL from a secret
    template: broker/workload.yaml
    set:
      database.existingSecret: queen-db-app
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_URL_FILE, value: /etc/queen/database-login/uri}
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-database-login, secret: {secretName: queen-db-app, items: [{key: uri, path: uri}]}}
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: PG_PASSWORD_FILE}, any: true}
  - it: creates no database secret when an existing one is named
    template: secret-database.yaml
    set:
      database.existingSecret: queen-db-app
    asserts:
      - hasDocuments: {count: 0}
  - it: reads parts from a secret when the URL key is empty
    template: broker/workload.yaml
    set:
      database: {existingSecret: queen-db-app, secretKeys: {uri: ""}}
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_HOST, valueFrom: {secretKeyRef: {name: queen-db-app, key: host}}}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_DATABASE, valueFrom: {secretKeyRef: {name: queen-db-app, key: dbname}}}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_PASSWORD_FILE, value: /etc/queen/database-login/password}
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-database-login, secret: {secretName: queen-db-app, items: [{key: password, path: password}]}}
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: PG_URL_FILE}, any: true}
  - it: takes the host from values and the password from a secret
    template: broker/workload.yaml
    set:
      database: {existingSecret: queen-db, host: db.example.com, name: queen, user: app}
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: PG_HOST, value: db.example.com}}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: PG_PORT, value: "5432"}}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: PG_USER, value: app}}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_PASSWORD_FILE, value: /etc/queen/database-login/password}
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-database-login, secret: {secretName: queen-db, items: [{key: password, path: password}]}}
  - it: stores a URL from the values in a secret
    template: secret-database.yaml
    set:
      database.url: postgres://u:p@h/d
    asserts:
      - isKind: {of: Secret}
      - equal: {path: stringData.uri, value: postgres://u:p@h/d}
  - it: restarts pods when the URL in the values changes
    template: broker/workload.yaml
    set:
      database.url: postgres://u:p@h/d
    asserts:
      - matchRegex: {path: "spec.template.metadata.annotations['checksum/database']", pattern: "^[0-9a-f]{64}$"}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_URL_FILE, value: /etc/queen/database-login/uri}
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-database-login, secret: {secretName: RELEASE-NAME-queen-database, items: [{key: uri, path: uri}]}}
  - it: mounts a certificate authority from a secret
    template: broker/workload.yaml
    set:
      database: {existingSecret: queen-db, host: h, name: d, user: u, tls: {enabled: true, caSecret: {name: ca, key: root.pem}}}
    asserts:
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-database-ca, secret: {secretName: ca, items: [{key: root.pem, path: ca.crt}]}}
  - it: generates no key when hints are off
    template: secret-hints.yaml
    set: {database.existingSecret: queen-db-app, hints.enabled: false}
    asserts:
      - hasDocuments: {count: 0}
  - it: generates no key when a secret is named
    template: secret-hints.yaml
    set:
      database.existingSecret: queen-db-app
      hints.existingSecret: mine
    asserts:
      - hasDocuments: {count: 0}
  - it: mounts a client certificate for the database
    template: broker/workload.yaml
    set:
      database: {existingSecret: queen-db-app, tls: {clientCertSecret: mine}}
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: PG_SSL_KEY_FILE, value: /etc/queen/database-client/tls.key}}
      - contains:
          path: spec.template.spec.containers[0].volumeMounts
          content: {name: queen-database-client, mountPath: /etc/queen/database-client, readOnly: true}
