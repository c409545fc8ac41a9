suite: webhooks
templates: [broker/workload.yaml, maintainer/deployment.yaml, sweeper/deployment.yaml]
set:
  database.existingSecret: queen-db-app
  webhooks.caSecret: {name: shop-ca, key: root.pem}
tests:
  - it: are off by default
    asserts: &off
      - notContains: {path: &env "spec.template.spec.containers[0].env", content: {name: QUEEN_WEBHOOK_ALLOW}, any: true}
      - notContains: {path: *env, content: {name: QUEEN_WEBHOOK_MAX_PER_TENANT}, any: true}
      - &noCA
        notContains: {path: *env, content: {name: QUEEN_WEBHOOK_CA_CERT}, any: true}
      - &noVolume
        notContains: {path: spec.template.spec.volumes, content: {name: queen-webhook-ca}, any: true}
  - it: do not concern the other services
    set: {webhooks.allow: [public]}
    templates: [maintainer/deployment.yaml, sweeper/deployment.yaml]
    asserts: *off
  - it: give brokers the ranges, the limit and the certificate authority
    set: {webhooks.allow: [public, 10.96.0.0/12], webhooks.maxPerTenant: 1048576}
    template: broker/workload.yaml
    asserts:
      - &ranges
        contains: {path: *env, content: {name: QUEEN_WEBHOOK_ALLOW, value: "public,10.96.0.0/12"}}
      - contains: {path: *env, content: {name: QUEEN_WEBHOOK_MAX_PER_TENANT, value: "1048576"}}
      - contains: {path: *env, content: {name: QUEEN_WEBHOOK_CA_CERT, value: /etc/queen/webhook-ca/ca.crt}}
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-webhook-ca, secret: {secretName: shop-ca, items: [{key: root.pem, path: ca.crt}]}}
      - contains:
          path: spec.template.spec.containers[0].volumeMounts
          content: {name: queen-webhook-ca, mountPath: /etc/queen/webhook-ca, readOnly: true}
  - it: accept the ranges as one text, and need no certificate authority
    set: {webhooks.allow: "Public, 10.96.0.0/12,", webhooks.caSecret.name: ""}
    template: broker/workload.yaml
    asserts: [*ranges, *noCA, *noVolume]
  - it: give brokers the proxy, the client certificate and the switch for responses
    set: {webhooks: {allow: [public], proxy: "http://proxy:3128", clientCertSecret: shop-client, showResponses: true}}
    template: broker/workload.yaml
    asserts:
      - contains: {path: *env, content: {name: QUEEN_WEBHOOK_PROXY, value: "http://proxy:3128"}}
      - contains: {path: *env, content: {name: QUEEN_WEBHOOK_SHOW_RESPONSES, value: "true"}}
      - contains: {path: *env, content: {name: QUEEN_WEBHOOK_CLIENT_KEY, value: /etc/queen/webhook-client/tls.key}}
      - contains:
          path: spec.template.spec.containers[0].volumeMounts
          content: {name: queen-webhook-client, mountPath: /etc/queen/webhook-client, readOnly: true}
  - it: read a proxy with a password from a secret
    set: {webhooks: {allow: [public], proxySecret: {name: egress}}}
    template: broker/workload.yaml
    asserts:
      - contains: {path: *env, content: {name: QUEEN_WEBHOOK_PROXY, valueFrom: {secretKeyRef: {name: egress, key: url}}}}
