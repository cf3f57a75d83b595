// Whether a node belongs to a Kubernetes cluster, and so has Services. A CNI config is no sign of that: Podman has one too.
import type { HostRuleset } from '../../host/firewall/verdict/ruleset.ts'
import type { NodeView } from './node-view.ts'

export function isInCluster({
  view,
  ruleset,
}: {
  readonly view: NodeView | null
  readonly ruleset: HostRuleset
}): boolean {
  const { launch, store } = view?.status ?? {}
  const hasKubelet = ruleset.chains.some(({ rules }) => rules.some(({ name }) => name.jumpTarget?.startsWith('KUBE-')))
  return (
    hasKubelet ||
    launch?.by === 'kubernetes' ||
    launch?.program === 'k3s' ||
    store?.name.startsWith('kubernetes') === true
  )
}
