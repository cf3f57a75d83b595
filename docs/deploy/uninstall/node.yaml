# kubectl patch node/NAME --subresource=status --patch-file docs/deploy/uninstall/node.yaml
# Removes what a daemon has written on its Node. The annotations that an operator sets, such as node-public-ip, stay.
metadata:
  annotations:
    flannel.alpha.coreos.com/backend-data: null
    flannel.alpha.coreos.com/backend-type: null
    flannel.alpha.coreos.com/backend-v6-data: null
    flannel.alpha.coreos.com/kube-subnet-manager: null
    flannel.alpha.coreos.com/public-ip: null
    flannel.alpha.coreos.com/public-ipv6: null
status:
  conditions:
    - type: NetworkUnavailable
      $patch: delete
