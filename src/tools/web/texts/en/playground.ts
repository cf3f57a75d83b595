// The texts of the playground's controls.

import { INPUT_LIMITS } from '../../../../base/input-limits.ts'
import { EXERCISES, type ExerciseName } from '../exercise-catalog.ts'

export const playground = {
  cannotStart: (error: string) =>
    `The playground cannot start: ${error}. It needs a browser with WebAssembly SIMD enabled.`,
  badFilter: (filter: string, syntax: string) => `Cannot use the filter '${filter}'; use ${syntax}.`,
  unchanged: 'unchanged',
  nothingToApply: 'Nothing to apply; change a field first.',
  pressToChange: 'To break or repair something, press a part of the map that has a pencil.',
  close: 'Close',
  send: {
    title: 'Send packets',
    submit: 'Send',
    destination: 'Destination address',
    count: 'Count',
    dontFragment: "Don't fragment",
    set: 'set',
    clear: 'clear',
  },
  host: {
    title: (host: string) => `Settings of ${host}`,
    about: 'Only this host changes. Its peers are not told. For its firewall, press eth0.',
    mtu: 'Tunnel MTU',
    port: 'UDP port',
    sourceCheck: 'Source check',
  },
  lease: {
    title: (host: string) => `Lease of ${host}`,
    about: 'Peers build their tables from leases. Renew publishes the real values of the host.',
    expire: 'Expire',
    renew: 'Renew',
    none: (host: string) => `${host} has no lease.`,
  },
  pod: {
    title: (pod: string) => `Packets of ${pod}`,
    about: 'A pod can write any source address. The receiving host checks it.',
    source: 'Source address',
  },
  underlay: {
    title: 'Link and firewall',
    about: 'Each direction between two hosts has separate settings. The firewall is that of the host being entered.',
    leaving: 'Leaving',
    entering: 'Entering',
    everyHost: 'every host',
    chooseTwo: 'Choose two different hosts.',
    lose: 'Lose, %',
    duplicate: 'Duplicate, %',
    reorder: 'Reorder, %',
    corrupt: 'Corrupt, %',
    mtu: 'Link MTU',
    firewall: 'Firewall',
    open: 'open',
    blocked: 'blocked',
    heal: 'Heal',
  },
  cluster: {
    title: 'New cluster',
    about: 'Discards all actions, and starts a cluster without faults.',
    hosts: 'Hosts',
    backend: 'Backend',
    underlay: 'Underlay',
    oneLink: 'all hosts on one link',
    router: 'a router before the last host',
    kernel: 'vxlan in the kernel',
    kernelHosts: { none: 'on no host', first: 'on the first host', all: 'on all hosts' },
    directRouting: 'DirectRouting of vxlan',
    off: 'off',
    on: 'on',
    create: 'Create',
  },
  timeline: {
    title: 'Timeline',
    back: 'Back',
    forward: 'Forward',
    position: (position: number, count: number) => `Action ${position} of ${count}:`,
    started: 'the cluster has started',
    replaying: (goal: number) => `Replaying up to action ${goal}…`,
    nextIsLarge: 'The next action sends thousands of packets. Forward runs it, and the page stops for some seconds.',
    sendOne: 'Send a packet to see what happens.',
  },
  share: {
    title: 'Share',
    copy: 'Copy link',
    copyWithoutWhy: 'Copy link without Why',
    copied: 'Link copied.',
    copiedFromFile: 'Link copied. On another computer, append its part from # on to the address of the playground.',
    refused: 'The browser refuses access to the clipboard; copy the link from here:',
  },
  link: {
    refused: (cause: string) => `Cannot open this link: ${cause}. Ask for a new link, or use the cluster below.`,
    damaged: 'it is incomplete or damaged',
    otherVersion: 'it was made by another version of the playground',
    badPosition: 'its position is not an integer',
    tooLong: `it has more than ${INPUT_LIMITS.playgroundLink.most} characters`,
  },
  exercise: {
    about: 'Each one starts a new cluster with a hidden fault. Find it, and repair it.',
    label: 'Exercise',
    predictFirst: 'Predict first.',
    task: 'Send packets, or press Check, to find the fault. Then press the broken part on the map, and repair it.',
    check: 'Check',
    hint: 'Hint',
    solve: 'Solve',
    repair: 'Repair:',
    hintNumber: (number: number, count: number) => `Hint ${number} of ${count}:`,
    solved: (count: number) => `✓ Solved: all ${count} probes pass.`,
    notYet: (failed: number, count: number) => `✗ Not yet: ${failed} of ${count} probes fail.`,
    unguarded: (hosts: string) => `✗ Not yet: all probes pass, but the source check is no longer strict on ${hosts}.`,
    discard: 'The exercise replaces your cluster and its actions. Start it?',
    firstShown: 'The map shows where the first of them ends.',
    failed: 'a packet is lost, and the map shows where',
    failedProbes: 'Send another failed probe',
    answer: 'Answer:',
    right: 'Your prediction was right.',
    predicted: (choice: string) => `You predicted: ${choice}.`,
    fullStop: '.',
  },
}

/** The exercises are those of the lab. */
function textsOf(name: ExerciseName) {
  const { title, story, prediction, hints, explanation } = EXERCISES[name]
  return { title, story, question: prediction.question, choices: prediction.choices, hints, explanation }
}

export const exercises = {
  port: textsOf('port'),
  lease: textsOf('lease'),
  vni: textsOf('vni'),
  mac: textsOf('mac'),
  spoof: textsOf('spoof'),
  mtu: textsOf('mtu'),
}
