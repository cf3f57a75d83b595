// Decides which offloads of a UDP socket are used: by the kernel's responses, the settings, kernels that are known to be
// faulty, and a self-test.
import type { UdpGsoMode } from '../../settings.ts'
import { disabledFeature, enabledFeature, type Feature, unsupportedFeature } from '../feature.ts'
import { isKernelAtLeast } from '../kernel-release.ts'
import type { SelfTestResult } from './gso-self-test.ts'
import type { OpenUdpSocket } from './udp-open.ts'

/** Kernels on which a full last segment is corrupted by some network drivers. */
const FAULTY_FROM = [7, 0, 0] as const
const FIXED_IN = [7, 1, 5] as const

interface UdpFeatureFacts {
  readonly opened: Pick<OpenUdpSocket, 'maxSegments' | 'receivesMerged'>
  readonly mode: UdpGsoMode
  /** As `uname -r` prints it. */
  readonly kernelRelease: string
  readonly selfTest: () => SelfTestResult
}

/** Segments of one send, 1 without segmented sends, and both features. */
export function chooseUdpFeatures(facts: UdpFeatureFacts): {
  readonly maxSegments: number
  readonly features: readonly Feature[]
} {
  const segments = segmentedSends(facts)
  const merged = facts.opened.receivesMerged
    ? enabledFeature('udp-gro', 'granted by the kernel')
    : unsupportedFeature('udp-gro', `not granted, or unreliable, on kernel ${facts.kernelRelease}`)
  return { maxSegments: segments.on ? facts.opened.maxSegments : 1, features: [segments, merged] }
}

function segmentedSends({ opened, mode, kernelRelease, selfTest }: UdpFeatureFacts): Feature {
  if (mode === 'off') return disabledFeature('udp-gso', 'switched off by --udp-gso off')
  if (opened.maxSegments === 1) return unsupportedFeature('udp-gso', 'not granted by the kernel')
  const why = `${opened.maxSegments} segments a send`
  if (mode === 'on') return enabledFeature('udp-gso', `${why}, by --udp-gso on`)
  if (isKernelAtLeast(kernelRelease, FAULTY_FROM) && !isKernelAtLeast(kernelRelease, FIXED_IN)) {
    return unsupportedFeature(
      'udp-gso',
      `kernel ${kernelRelease} is known to damage segmented sends; --udp-gso on overrules this`,
    )
  }
  const result = selfTest()
  if (result === 'refused') return unsupportedFeature('udp-gso', 'the self-test was refused')
  if (result === 'damaged')
    return unsupportedFeature('udp-gso', 'the self-test did not receive the datagrams that it sent')
  return enabledFeature(
    'udp-gso',
    result === 'passed' ? `${why}, self-test passed` : `${why}, self-test without an answer`,
  )
}
