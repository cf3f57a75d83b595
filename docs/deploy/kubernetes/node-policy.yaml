# A role cannot say "its own Node", so this policy does. It needs Kubernetes 1.30.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: flannelette
  labels:
    k8s-app: flannel
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [nodes, nodes/status]
  matchConditions:
    - name: is-daemon
      expression: request.userInfo.username == 'system:serviceaccount:kube-flannel:flannel'
    # The token of a pod names the pod's Node. One that an administrator has made for a daemon outside a pod names none.
    - name: names-node
      expression: has(request.userInfo.extra) && 'authentication.kubernetes.io/node-name' in request.userInfo.extra
  validations:
    - expression: request.name in request.userInfo.extra['authentication.kubernetes.io/node-name']
      message: the pod of a daemon may change only its own Node
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: flannelette
  labels:
    k8s-app: flannel
spec:
  policyName: flannelette
  validationActions: [Deny]
