// `flannelette token --replace` and `--disable`: end the tokens that admit any host. Hosts that have joined keep their logins.

import { readRegister, withRegister, withRootConnection } from '../admission/register.ts'
import { endJoinTokens } from '../admission/tokens.ts'
import type { Report } from '../changes/report.ts'
import { amendTrust } from '../logins/trust.ts'

export async function replaceJoinTokens(directory: string): Promise<void> {
  await withRootConnection(directory, (connection) =>
    withRegister(connection, (register) => endJoinTokens(connection, register)),
  )
}

interface DisableRequest {
  readonly directory: string
  readonly agrees: (question: string) => Promise<boolean>
  readonly report: Report
}

export type DisableResult = 'disabled' | 'declined' | 'nothing-to-do'

/** @throws FlanneletteError of the store */
export function disableJoinTokens({ directory, agrees, report }: DisableRequest): Promise<DisableResult> {
  return withRootConnection(directory, async (connection) => {
    if ((await readRegister(connection)).trust.isInviteOnly) return 'nothing-to-do'
    if (!(await agrees('This will permanently end all tokens that are not invitations. Go on?'))) return 'declined'
    await withRegister(connection, async (register) => {
      await endJoinTokens(connection, register)
      await amendTrust(connection, () => ({ isInviteOnly: true }))
    })
    report.changed('ended the tokens')
    return 'disabled'
  })
}
