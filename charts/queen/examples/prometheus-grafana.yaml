# A small Prometheus and Grafana for a namespace that has none. This is not a values file.
#
#   kubectl apply -f charts/queen/examples/prometheus-grafana.yaml
#   kubectl port-forward service/grafana 3000
#
# It needs the Prometheus operator. Prometheus selects all monitors and rules in its namespace,
# and Grafana shows the dashboards of a release named "queen". Neither has a volume, so add
# volumes or use your own instances for anything beyond a trial.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: prometheus
---
# This allows target discovery in this namespace only.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: prometheus
rules:
  - apiGroups: [""]
    resources: [services, endpoints, pods]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: prometheus
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: prometheus
subjects:
  - kind: ServiceAccount
    name: prometheus
---
apiVersion: monitoring.coreos.com/v1
kind: Prometheus
metadata:
  name: prometheus
spec:
  serviceAccountName: prometheus
  # Empty selectors match everything. Without namespace selectors, only this namespace is
  # searched.
  serviceMonitorSelector: {}
  podMonitorSelector: {}
  ruleSelector: {}
  retention: 2d
  resources:
    requests:
      cpu: 100m
      memory: 400Mi
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: grafana
data:
  datasources.yaml: |
    apiVersion: 1
    datasources:
      - name: Prometheus
        type: prometheus
        # The operator creates this Service.
        url: http://prometheus-operated:9090
        isDefault: true
  dashboards.yaml: |
    apiVersion: 1
    providers:
      - name: queen
        folder: Queen
        type: file
        options:
          path: /dashboards
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: grafana
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: grafana
  template:
    metadata:
      labels:
        app.kubernetes.io/name: grafana
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 472
        fsGroup: 472
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: grafana
          image: grafana/grafana:12.1.0
          env:
            # Anonymous viewing is allowed, because Grafana is reached only through a
            # port-forward.
            - name: GF_AUTH_ANONYMOUS_ENABLED
              value: "true"
            - name: GF_ANALYTICS_REPORTING_ENABLED
              value: "false"
            - name: GF_ANALYTICS_CHECK_FOR_UPDATES
              value: "false"
          ports:
            - name: http
              containerPort: 3000
          readinessProbe:
            httpGet:
              path: /api/health
              port: http
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 50m
              memory: 128Mi
            limits:
              memory: 512Mi
          volumeMounts:
            - name: data
              mountPath: /var/lib/grafana
            - name: tmp
              mountPath: /tmp
            - name: provisioning
              mountPath: /etc/grafana/provisioning/datasources/datasources.yaml
              subPath: datasources.yaml
            - name: provisioning
              mountPath: /etc/grafana/provisioning/dashboards/dashboards.yaml
              subPath: dashboards.yaml
            - name: dashboards
              mountPath: /dashboards
      volumes:
        - name: data
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: provisioning
          configMap:
            name: grafana
        - name: dashboards
          projected:
            # These are optional, so that Grafana can start before the release. It loads them
            # later.
            sources:
              - configMap: {name: queen-dashboard-overview, optional: true}
              - configMap: {name: queen-dashboard-broker, optional: true}
              - configMap: {name: queen-dashboard-maintainer, optional: true}
              - configMap: {name: queen-dashboard-sweeper, optional: true}
---
apiVersion: v1
kind: Service
metadata:
  name: grafana
spec:
  selector:
    app.kubernetes.io/name: grafana
  ports:
    - name: http
      port: 3000
      targetPort: http
