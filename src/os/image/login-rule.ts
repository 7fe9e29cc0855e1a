import type { RuleViolation, Rule } from '../../config/index.ts'
import { keyListsOf, usersWithPassword } from '../../config/index.ts'
import { remoteKeys } from '../boot/plan-keys.ts'
import { faultOfKeys } from '../boot/public-key.ts'

/** Reports unusable SSH keys, and warns if no one can log in: an image has no accounts of its own. */
export const loginRule: Rule = ({ machine }) => {
  const lists = keyListsOf(machine)
  const wrong = lists.flatMap(({ path, keys }) =>
    keys.flatMap((key, index): RuleViolation[] => {
      const isRemote = remoteKeys([{ user: '', keys: [key] }]).length > 0
      const fault = isRemote ? undefined : faultOfKeys(key)
      return fault === undefined ? [] : [{ path: [...path, String(index)], ...fault }]
    }),
  )
  const steps = Object.values(machine.stages).flat()
  if (lists.some(({ keys }) => keys.length > 0) || steps.some((step) => step.ensure_entities !== undefined))
    return wrong
  if (usersWithPassword(machine).length === 0) return [{ path: '', message: nobody, severity: 'warning' }]
  return machine.sshPasswords === false
    ? [{ path: 'ssh_pwauth', message: onConsole, severity: 'warning' }]
    : []
}

const nobody = 'no user has a key or a password: no one can log in to a machine installed with only this file'
const onConsole = 'no user has an SSH key: logins work only on the console of the machine'
