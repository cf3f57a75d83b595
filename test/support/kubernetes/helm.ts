// Renders our chart with the real helm, without a cluster.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { beforeEach } from 'vitest'
import { ROOT } from '../rules/source-tree.ts'
import type { ApiObject } from './api-model.ts'
import { parseObjects } from './objects.ts'
import { TOOLS } from './real-server.ts'

export const CHART = `${ROOT}/docs/deploy/helm`

export interface Rendered {
  readonly objects: ApiObject[]
  readonly daemonSet: ApiObject
  /** The spec of the pod. */
  readonly pod: ApiObject
  /** The container of the daemon. */
  readonly daemon: ApiObject
  readonly network: ApiObject
  readonly cniConfig: ApiObject
  readonly rules: ApiObject[]
}

/** Skips the tests of a file on a machine without helm. */
export function needsHelm(): void {
  const reason = `helm is not in ${TOOLS}; npm run test:part -- k8s installs it where micromamba is`
  beforeEach((context) => context.skip(!existsSync(`${TOOLS}/helm`), reason))
}

function template(values: object, chart: string) {
  const words = ['template', '--namespace=kube-flannel', '--kube-version=1.34', '--values=-', chart]
  return spawnSync(`${TOOLS}/helm`, words, { input: JSON.stringify(values), encoding: 'utf8' })
}

/** @throws Error with the words of helm, if the chart refuses the values */
export function renderChart(values: object = {}, chart = CHART): Rendered {
  const { status, stdout, stderr } = template(values, chart)
  if (status !== 0) throw new Error(stderr)
  const objects = parseObjects(stdout)
  const find = (kind: string) => objects.find((object) => object.kind === kind)!
  const { data } = find('ConfigMap')
  const daemonSet = find('DaemonSet')
  const pod = daemonSet.spec.template.spec
  return {
    objects,
    daemonSet,
    pod,
    daemon: pod.containers[0],
    network: JSON.parse(data['net-conf.json']),
    cniConfig: JSON.parse(data['cni-conf.json']),
    rules: find('ClusterRole').rules,
  }
}

/** Returns what the chart says about each value that it refuses, by the value's name. */
export function refusedValues(values: object, chart = CHART): Record<string, string> {
  const { status, stderr } = template(values, chart)
  if (status === 0) return {}
  const [, list] = stderr.split('the chart refuses these values:\n')
  if (list === undefined) throw new Error(`helm failed without naming a value: ${stderr}`)
  return Object.fromEntries([...list.matchAll(/^ {2}(\S+): (.*)$/gm)].map(([, name, why]) => [name, why]))
}

/** Turns `{ 'a.b': 1 }` into `{ a: { b: 1 } }`. */
export function nested(values: Readonly<Record<string, unknown>>): ApiObject {
  const root: ApiObject = {}
  for (const [name, value] of Object.entries(values)) {
    const keys = name.split('.')
    const leaf = keys.pop()!
    let group = root
    for (const key of keys) {
      group[key] ??= {}
      group = group[key]
    }
    group[leaf] = value
  }
  return root
}
