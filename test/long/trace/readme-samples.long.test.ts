// The samples of output in the README are those of real labs. This test fails if they differ in more than times and ports;
// `npm run test:part -- samples` writes them again.
import { stripVTControlCharacters } from 'node:util'
import { expect, test } from 'vitest'
import { expectOutputs } from '../../support/docs/output-blocks.ts'
import { transcript } from '../../support/docs/pictures.ts'
import { labUnderTest, NO_KEEPALIVES, outputOn } from '../../support/lab/lab-under-test.ts'
import { startTrace } from '../../support/trace/running-trace.ts'

const lab = labUnderTest({ name: 'readme', hosts: 3, pods: 1, daemonArguments: [NO_KEEPALIVES] })

const VOLATILE = [/[\d.]+ [µm]s/g, /(?<=:)\d{5}\b/g, /\d+ TCP SYNs?/g]

async function printed(words: string): Promise<string> {
  return stripVTControlCharacters(await transcript(words))
}

/** Leaves out the time of the hop: a daemon that has just started, and is traced, takes many times its usual time. */
async function demoSteps(): Promise<string> {
  const output = await printed('lab demo --once --name readmedemo')
  const steps = output.match(/^(?:\d\. | {3}\S).*\n/gm)!.join('')
  return steps.replace(/\s+From\s+host\s+to\s+host[\s\S]*/, '')
}

async function droppedConnection(): Promise<string> {
  await outputOn(lab(), 'host2', 'iptables', ...'-I FORWARD -p tcp --dport 80 -j DROP'.split(' '))
  const { child, output, ended } = await startTrace('--connections', lab().namespace('host2'))
  await lab().exec('pod1.1', ['timeout', '2', 'bash', '-c', '</dev/tcp/10.244.2.2/80'])
  await expect.poll(() => output.stdout, { timeout: 60_000 }).toContain('-j DROP')
  child.kill('SIGINT')
  return (await ended).stdout
}

test('the README shows what the commands print', async () => {
  const outputs = { demo: await demoSteps(), connections: await droppedConnection() }
  await expectOutputs('README.md', outputs, VOLATILE)
})
