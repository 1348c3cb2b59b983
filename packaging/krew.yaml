apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: windlass
spec:
  version: v@VERSION@
  shortDescription: Run resumable cluster maintenance
  description: |
    Runs OpenShift EUS updates, network migrations and ovn-central member
    changes as durable workflows that continue at the same step after a crash.
  caveats: |
    Messages suggest commands that start with `windlass`. To paste them as is:
      alias windlass='kubectl windlass'
  platforms:
    - selector:
        matchLabels:
          os: linux
          arch: @ARCH@
      # krew requires a value. The archive is not published, so install it with --archive.
      uri: @ARCHIVE@
      sha256: @SHA256@
      bin: windlass
