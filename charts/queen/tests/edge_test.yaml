suite: client access
templates: [broker/service.yaml, broker/ingress.yaml, broker/httproute.yaml, broker/workload.yaml]
set:
  database.existingSecret: queen-db-app
  ingress.tls: [{secretName: queen-tls}]
tests:
  - it: creates a cluster-internal Service by default
    template: broker/service.yaml
    asserts:
      - equal: {path: spec.type, value: ClusterIP}
      - equal: {path: "spec.ports[0].port", value: 6632}
      - notExists: {path: spec.sessionAffinity}
  - it: creates no Ingress or route by default
    templates: [broker/ingress.yaml, broker/httproute.yaml]
    asserts:
      - hasDocuments: {count: 0}
  - it: supports session affinity
    template: broker/service.yaml
    set:
      service.sessionAffinity: {enabled: true, timeoutSeconds: 600}
    asserts:
      - equal: {path: spec.sessionAffinity, value: ClientIP}
      - equal: {path: spec.sessionAffinityConfig.clientIP.timeoutSeconds, value: 600}
  - it: raises nginx timeouts for long polls
    template: broker/ingress.yaml
    set:
      ingress: {enabled: true, className: nginx, timeoutSeconds: 90}
    asserts:
      - equal: {path: "metadata.annotations['nginx.ingress.kubernetes.io/proxy-read-timeout']", value: "90"}
      - equal: {path: "metadata.annotations['nginx.ingress.kubernetes.io/proxy-send-timeout']", value: "90"}
      - equal: {path: "metadata.annotations['nginx.ingress.kubernetes.io/proxy-body-size']", value: 64m}
      - equal: {path: spec.ingressClassName, value: nginx}
  - it: lets user annotations override generated ones
    template: broker/ingress.yaml
    set:
      ingress: {enabled: true, annotations: {nginx.ingress.kubernetes.io/proxy-read-timeout: "300"}}
    asserts:
      - equal: {path: "metadata.annotations['nginx.ingress.kubernetes.io/proxy-read-timeout']", value: "300"}
  - it: uses the annotations of another controller
    template: broker/ingress.yaml
    set:
      ingress: {enabled: true, controller: haproxy}
    asserts:
      - equal: {path: "metadata.annotations['haproxy.org/timeout-server']", value: 75s}
      - notExists: {path: "metadata.annotations['nginx.ingress.kubernetes.io/proxy-read-timeout']"}
  - it: raises the route timeout for long polls
    template: broker/httproute.yaml
    set:
      gateway: {enabled: true, parentRefs: [{name: public}], hostnames: [queen.example.com], timeoutSeconds: 90}
    asserts:
      - isKind: {of: HTTPRoute}
      - equal: {path: "spec.rules[0].timeouts", value: {request: 90s, backendRequest: 90s}}
      - equal: {path: "spec.rules[0].backendRefs", value: [{name: RELEASE-NAME-queen-broker, port: 6632}]}
      - equal: {path: spec.hostnames, value: [queen.example.com]}
  - it: limits bodies to the size that follows from the memory limit
    template: broker/ingress.yaml
    set:
      ingress.enabled: true
      broker.resources.limits.memory: 256Mi
    asserts:
      - equal: {path: "metadata.annotations['nginx.ingress.kubernetes.io/proxy-body-size']", value: 16m}
  - it: uses only the paths that are given
    set:
      ingress: {enabled: true, hosts: [{host: a.example.com, paths: [{path: /, pathType: Prefix}]}]}
      gateway: {enabled: true, parentRefs: [{name: public}], matches: [{path: {type: PathPrefix, value: /}}]}
    asserts:
      - {template: broker/ingress.yaml, lengthEqual: {path: "spec.rules[0].http.paths", count: 1}}
      - {template: broker/ingress.yaml, isSubset: {path: "spec.rules[0].http.paths[0]", content: {path: /, pathType: Prefix}}}
      - {template: broker/httproute.yaml, lengthEqual: {path: spec.rules, count: 1}}
      - {template: broker/httproute.yaml, equal: {path: "spec.rules[0].matches", value: [{path: {type: PathPrefix, value: /}}]}}
  - it: sets the traffic distribution
    template: broker/service.yaml
    set:
      service.trafficDistribution: PreferClose
    asserts:
      - equal: {path: spec.trafficDistribution, value: PreferClose}
