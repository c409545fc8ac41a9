suite: authentication
templates: [broker/workload.yaml, secret-auth.yaml, tests/check.yaml]
release: {name: queen}
set:
  database.existingSecret: queen-db-app
tests:
  - it: gives a generated secret to the brokers and the test
    asserts:
      - template: secret-auth.yaml
        equal: {path: metadata.name, value: queen-auth}
      - template: broker/workload.yaml
        contains:
          path: &broker spec.template.spec.containers[0].env
          content: &generated {name: JWT_SECRET, valueFrom: {secretKeyRef: {name: queen-auth, key: jwt-secret}}}
      - template: broker/workload.yaml
        contains: {path: *broker, content: {name: JWT_ALGORITHM, value: HS256}}
      - template: tests/check.yaml
        contains: {path: &test "spec.containers[0].env", content: *generated}
  - it: generates nothing beside an existing secret
    set: {auth.existingSecret: mine}
    asserts:
      - &none
        template: secret-auth.yaml
        hasDocuments: {count: 0}
      - template: broker/workload.yaml
        contains: {path: *broker, content: {name: JWT_ALGORITHM, value: HS256}}
      - template: broker/workload.yaml
        contains: {path: *broker, content: {name: JWT_SECRET, valueFrom: {secretKeyRef: {name: mine, key: jwt-secret}}}}
      - &noPublicKey
        template: broker/workload.yaml
        notContains: {path: *broker, content: {name: JWT_PUBLIC_KEY}, any: true}
  - it: accepts the algorithms of JWKS keys, and no shared secret
    set: {auth.audience: queen, auth.jwks.url: "https://id.example.com/jwks"}
    asserts:
      - *none
      - &auto
        template: broker/workload.yaml
        contains: {path: *broker, content: {name: JWT_ALGORITHM, value: auto}}
      - &noSecret
        template: broker/workload.yaml
        notContains: {path: *broker, content: {name: JWT_SECRET}, any: true}
      - template: tests/check.yaml
        notExists: {path: *test}
  - it: uses an existing shared secret beside JWKS
    set: {auth.audience: queen, auth.jwks.url: "https://id.example.com/jwks", auth.jwks.caSecret.name: ca, auth.existingSecret: mine}
    asserts:
      - template: broker/workload.yaml
        contains: {path: *broker, content: {name: JWT_JWKS_CA_CERT, value: /etc/queen/jwks-ca/ca.crt}}
      - template: tests/check.yaml
        notContains: {path: *test, content: {name: JWT_JWKS_CA_CERT}, any: true}
      - *auto
      - *noPublicKey
      - template: tests/check.yaml
        contains: {path: *test, content: {name: JWT_SECRET, valueFrom: {secretKeyRef: {name: mine, key: jwt-secret}}}}
  - it: takes a public key as a value
    set: {auth.publicKey: "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n"}
    asserts:
      - *none
      - *auto
      - *noSecret
      - template: broker/workload.yaml
        contains: {path: *broker, content: {name: JWT_PUBLIC_KEY, value: "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n"}}
  - it: takes a public key from a secret
    set: {auth.existingSecret: mine, auth.secretKeys.secret: ""}
    asserts:
      - *auto
      - *noSecret
      - template: broker/workload.yaml
        contains: {path: *broker, content: {name: JWT_PUBLIC_KEY, valueFrom: {secretKeyRef: {name: mine, key: jwt-public-key}}}}
  - it: gives the test what its token must contain
    set: {auth.issuer: me, tenancy.claim: org, broker.config.JWT_ALLOW_WEAK_SECRET: true}
    template: tests/check.yaml
    asserts:
      - contains: {path: *test, content: {name: JWT_ISSUER, value: me}}
      - contains: {path: *test, content: {name: JWT_TENANT_CLAIM, value: org}}
      - contains: {path: *test, content: {name: JWT_ALLOW_WEAK_SECRET, value: "true"}}
  - it: gives the test only its token if it has one
    set: {tests.tokenSecret.name: mine}
    template: tests/check.yaml
    asserts:
      - equal: {path: *test, value: [{name: QUEEN_TOKEN, valueFrom: {secretKeyRef: {name: mine, key: token}}}]}
  - it: passes lists as JSON and a name unchanged
    set:
      auth.clientIds: [a, b]
      auth.claims.queues: queues
      auth.roles: {admin: "CN=Queen Admins,DC=shop", readWrite: [billing, shipping], readOnly: []}
      tenancy: {claim: org_id, fromName: true, defaultName: org_ops}
    template: broker/workload.yaml
    asserts:
      - contains: {path: *broker, content: {name: JWT_QUEUES_CLAIM, value: queues}}
      - contains: {path: *broker, content: {name: JWT_CLIENT_ID, value: '["a","b"]'}}
      - contains: {path: *broker, content: {name: JWT_ROLE_ADMIN, value: 'CN=Queen Admins,DC=shop'}}
      - contains: {path: *broker, content: {name: JWT_ROLE_READ_WRITE, value: '["billing","shipping"]'}}
      - contains: {path: *broker, content: {name: JWT_ROLE_READ_ONLY, value: '[]'}}
      - contains: {path: *broker, content: {name: JWT_TENANT_FROM_NAME, value: 'true'}}
      - contains: {path: *broker, content: {name: JWT_DEFAULT_TENANT_NAME, value: 'org_ops'}}
