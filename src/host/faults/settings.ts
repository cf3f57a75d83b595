// The remedy for a wrong kernel setting: the command, and the file that decides its value after the next boot.
import { type Remedy, sh, step, withLastingForm } from '../../base/remedy.ts'
import { sanitize, shellWord } from '../../base/text.ts'
import { type BootSetting, settingPath } from '../boot-settings.ts'
import type { HostSnapshot } from '../snapshot.ts'

/** sysctl(8) applies the assignments in their order. The last one is the cure, and the advice says how to make it permanent. */
export function sysctlRemedy(
  { bootSettings }: Pick<HostSnapshot, 'bootSettings'>,
  ...assignments: readonly string[]
): Remedy {
  const [name = '', value = ''] = assignments.at(-1)!.split('=')
  return withLastingForm(
    step(`Set ${name} to ${value}.`, sh`sysctl -w ${assignments}`),
    lastingAdvice(bootSettings.get(settingPath(name)) ?? {}, value),
  )
}

function lastingAdvice({ atBoot, atReload }: BootSetting, wanted: string): string {
  const sentences = new Set<string>()
  for (const setting of [atBoot, atReload]) {
    if (setting === undefined || setting.value === wanted) continue
    const file = shellWord(sanitize(setting.file))
    // An upgrade replaces the file of a package.
    const isEditable = setting.file.startsWith('/etc/')
    sentences.add(
      isEditable
        ? `Also change the value in ${file}, which would set it back.`
        : `Also set the value in a file in /etc/sysctl.d whose name sorts after ${file}.`,
    )
  }
  if (atBoot === undefined) sentences.add('To keep the value after a reboot, add it to a file in /etc/sysctl.d.')
  if (sentences.size > 0) return [...sentences].join(' ')
  return `${shellWord(sanitize(atBoot!.file))} already sets this value at boot. If the value changes again, find the program that changes it.`
}
