// Changes that an operator makes in a member of a lab, each undone at the end of the test.
import { onTestFinished } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { outputOn } from './lab-under-test.ts'

export async function changeForTest(lab: Lab, member: string, change: string, undo: string): Promise<void> {
  await outputOn(lab, member, 'sh', '-ec', change)
  onTestFinished(async () => void (await outputOn(lab, member, 'sh', '-ec', undo)))
}

/** @param hook the type of the chain and its hook, such as `filter hook input` */
export function rulesForTest(lab: Lab, member: string, hook: string, rules: string): Promise<void> {
  const table = `table inet manual { chain c { type ${hook} priority 0; ${rules}; }; }`
  return changeForTest(lab, member, `nft '${table}'`, 'nft delete table inet manual')
}
