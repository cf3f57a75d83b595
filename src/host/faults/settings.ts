// The remedy for a wrong kernel setting: the command, and the file that decides its value after the next boot.
import { shellCommand } from '../../base/shell-command.ts'
import { sanitize, shellWord } from '../../base/text.ts'
import { type BootSetting, settingPath } from '../boot-settings.ts'
import type { HostSnapshot } from '../snapshot.ts'

/** sysctl(8) applies the assignments in their order. The comment says how the last one lasts, which is the cure. */
export function sysctlRemedy(
  { bootSettings }: Pick<HostSnapshot, 'bootSettings'>,
  ...assignments: readonly string[]
): string {
  const [name = '', value = ''] = assignments.at(-1)!.split('=')
  return `${shellCommand('sysctl', '-w', ...assignments)} # ${lastingAdvice(bootSettings.get(settingPath(name)) ?? {}, value)}`
}

function lastingAdvice({ atBoot, atReload }: BootSetting, wanted: string): string {
  const steps = new Set<string>()
  for (const setting of [atBoot, atReload]) {
    if (setting === undefined || setting.value === wanted) continue
    const file = shellWord(sanitize(setting.file))
    // An upgrade replaces the file of a package.
    const isEditable = setting.file.startsWith('/etc/')
    steps.add(isEditable ? `in ${file}, which sets it back` : `in a file of /etc/sysctl.d that sorts after ${file}`)
  }
  if (atBoot === undefined) steps.add('in /etc/sysctl.d for the next boot')
  if (steps.size > 0) return `and ${[...steps].join(', and ')}`
  return `${shellWord(sanitize(atBoot!.file))} sets that at boot; if it happens again, find the program that changes it`
}
