# It has no disruption budget: that would block drains, and a new pod continues every run.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: windlass
spec:
  serviceName: windlass
  # More need a journal in etcd.
  replicas: 1
  # Otherwise a pod that never got ready is not replaced by a corrected one.
  podManagementPolicy: Parallel
  template:
    spec:
      serviceAccountName: windlass
      # The Service would set variables named WINDLASS_….
      enableServiceLinks: false
      # A runner first ends an outage that it has begun, or starts a VM again.
      terminationGracePeriodSeconds: 1800
      # OpenShift chooses the user and the group. Elsewhere, add the component fs-group.
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
        # Otherwise each mount lets the group write to the journal, which is then refused.
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: windlass
          image: windlass
          args:
            - serve
            - --listen=0.0.0.0:8642
            - --url=$(URL)
            - --tls-cert=/etc/windlass/tls/tls.crt
            - --tls-key=/etc/windlass/tls/tls.key
            - --token-file=/etc/windlass/tokens/tokens
            - --files=/etc/windlass/files
          env:
            - {name: URL, value: "https://windlass.windlass-system.svc:8642"}
            - {name: HOME, value: /var/lib/windlass}
            # Below the volume's root, which belongs to another user.
            - {name: WINDLASS_JOURNAL, value: /var/lib/windlass/journal}
            - {name: WINDLASS_SERVICE_ACCOUNT, value: /var/run/secrets/kubernetes.io/serviceaccount}
            - {name: XDG_CONFIG_HOME, value: /etc/xdg}
          ports:
            - {name: https, containerPort: 8642}
          # It answers once it has read the journal.
          startupProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            timeoutSeconds: 10
            failureThreshold: 6
          # Not /readyz: the page must stay reachable while the journal is away.
          readinessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            timeoutSeconds: 10
          # No limit: a plan holds the pods of up to eight clusters in memory.
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: state, mountPath: /var/lib/windlass}
            - {name: tmp, mountPath: /tmp}
            - {name: files, mountPath: /etc/windlass/files, readOnly: true}
            - {name: tls, mountPath: /etc/windlass/tls, readOnly: true}
            - {name: tokens, mountPath: /etc/windlass/tokens, readOnly: true}
            - {name: kubeconfigs, mountPath: /etc/windlass/kubeconfigs, readOnly: true}
            - {name: config, mountPath: /etc/xdg/windlass, readOnly: true}
      # The modes are decimal. 288 is 0440, since a token file that all can read is refused.
      # 365 is 0555, for the scripts of hooks.
      volumes:
        - name: tmp
          emptyDir: {}
        - name: files
          configMap: {name: windlass-files, defaultMode: 365}
        - name: tls
          secret: {secretName: windlass-tls, defaultMode: 288}
        - name: tokens
          secret: {secretName: windlass-tokens, defaultMode: 288}
        - name: kubeconfigs
          secret: {secretName: windlass-kubeconfigs, defaultMode: 288, optional: true}
        - name: config
          configMap: {name: windlass-config, optional: true}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
