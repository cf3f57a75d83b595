// Today's chart with the values of the last release's chart: as a values file, and as `helm upgrade --reuse-values` passes them.
import { copyFileSync, cpSync, readFileSync } from 'node:fs'
import { describe, expect, type TestContext, test } from 'vitest'
import { parse } from 'yaml'
import { requireRelease } from '../support/compat/releases.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import type { ApiObject } from '../support/kubernetes/api-model.ts'
import { CHART, needsHelm, type Rendered, renderChart } from '../support/kubernetes/helm.ts'

needsHelm()

/** Files that that chart has rendered. `null` removes a default. */
const VALUES_FILES = {
  'no values': {},
  'every value set': {
    image: { repository: 'registry.example/flannelette', tag: 7 },
    imagePullSecrets: [{ name: 'pull' }],
    podCidr: '10.42.0.0/16',
    podCidrv6: 'fd00:42::/48',
    backend: { Type: 'vxlan', VNI: 4096, DirectRouting: true },
    enableNFTables: true,
    args: ['--iface=eth1'],
    healthzPort: '9099',
    updateStrategy: 'OnDelete',
    cni: { binDir: '/usr/lib/cni', confDir: '/etc/net.d', installPlugin: false, config: { name: 'other' } },
    privileged: true,
    resources: { limits: { memory: '170Mi' } },
    nodeSelector: { zone: 'a' },
    tolerations: [{ key: 'edge', operator: 'Exists' }],
  },
  'defaults removed': {
    podCidr: null,
    podCidrv6: 'fd00:42::/48',
    args: null,
    resources: null,
    nodeSelector: null,
    tolerations: null,
    cni: { installPlugin: null },
  },
  'keys that no chart reads': {
    shared: { zone: 'a' },
    global: { registry: 'mirror' },
    image: { pullPolicy: 'Always' },
  },
}

/** Returns what the values decide. The image has the version of the chart, and the flags of the supervisor are not values. */
function decided({ daemonSet, pod, daemon, network, cniConfig }: Rendered): object {
  const volumes = pod.volumes.filter(({ name }: ApiObject) => name.startsWith('cni'))
  return {
    network,
    cniConfig,
    volumes,
    strategy: daemonSet.spec.updateStrategy.type,
    minReadySeconds: daemonSet.spec.minReadySeconds,
    initContainers: pod.initContainers.map(({ name }: ApiObject) => name),
    repository: daemon.image.split(':')[0],
    args: daemon.args.filter((flag: string) => !/^--(supervise|ready-file)/.test(flag)),
    resources: daemon.resources,
    privileged: daemon.securityContext.privileged,
    nodeSelector: pod.nodeSelector,
    tolerations: pod.tolerations,
    imagePullSecrets: pod.imagePullSecrets,
  }
}

describe('the chart of the last release', () => {
  const releasedChart = (context: TestContext) => `${requireRelease(context)}/docs/deploy/helm`

  /** `--reuse-values` renders the new templates with the installed values in the place of values.yaml. */
  function withReusedValues(context: TestContext): string {
    const chart = temporaryDirectory()
    cpSync(CHART, chart, { recursive: true })
    copyFileSync(`${releasedChart(context)}/values.yaml`, `${chart}/values.yaml`)
    return chart
  }

  test.for(Object.entries(VALUES_FILES))(
    'with %s is upgraded by --reuse-values to the same settings',
    ([, values], context) => {
      const before = renderChart(values, releasedChart(context))
      expect(decided(renderChart(values, withReusedValues(context)))).toEqual(decided(before))
    },
  )

  test('gets the default of each newer value under --reuse-values', (context) => {
    const values = parse(readFileSync(`${releasedChart(context)}/values.yaml`, 'utf8'))
    const reused = renderChart({}, withReusedValues(context))
    expect(reused.objects).toEqual(renderChart(values).objects)
    expect(reused.daemonSet.spec.updateStrategy.rollingUpdate).toEqual({ maxSurge: 1, maxUnavailable: 0 })
  })
})
