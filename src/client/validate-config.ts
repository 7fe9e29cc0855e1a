import { tokenRule } from '../agent/token-config.ts'
import type { ConfigReading, ConfigSource, Rule, RuleViolation } from '../config/index.ts'
import { flagValuesRule, placeholdersIn, readConfig } from '../config/index.ts'
import { loginRule } from '../os/image/login-rule.ts'
import { machineRule } from '../os/image/machine-rule.ts'
import { installRule } from '../os/install/install-options.ts'
import { mediaConfigBytes } from '../os/model/layout.ts'
import { joiningRule, sharedAddressRule } from './joining-rule.ts'

/** What will apply a configuration. `either`: a machine with muster's image, or an agent on a system with its own accounts. */
export type ConfigTarget = 'machine' | 'agent' | 'either'

const loginRuleIfInstalled: Rule = (config) =>
  loginRule(config).filter(({ path }) => path !== '' || config.machine.install !== undefined)

const ofMachine = [installRule, tokenRule, joiningRule]

const rules: Readonly<Record<ConfigTarget, readonly Rule[]>> = {
  machine: [...ofMachine, loginRule, machineRule],
  either: [...ofMachine, loginRuleIfInstalled, machineRule],
  agent: [tokenRule, flagValuesRule],
}

/** Only a warning: a `cidata` volume takes a larger file. */
function sizeFaults({ path, text }: ConfigSource): readonly RuleViolation[] {
  if (Buffer.byteLength(text) <= mediaConfigBytes) return []
  const message = `${path} is larger than the ${mediaConfigBytes / 1_024} KiB that an ISO and \`muster config apply\` take`
  return [
    { path: '', message, suggestion: 'Compress large files with `encoding: gz+b64`.', severity: 'warning' },
  ]
}

/** The checks compare each of these with all others. */
const comparedMax = 500

const limitsRule: Rule = ({ machine }) => {
  const counts = [
    ['users', 'users', machine.users.length],
    [
      'write_files',
      '.network files',
      machine.writeFiles.filter(({ path }) => path.endsWith('.network')).length,
    ],
  ] as const
  return counts
    .filter(([, , count]) => count > comparedMax)
    .map(([path, what, count]) => ({
      path,
      message: `has ${count} ${what}, and the limit is ${comparedMax}`,
    }))
}

function belowLimits(rule: Rule): Rule {
  return (config, flags) => (limitsRule(config).length > 0 ? [] : rule(config, flags))
}

/**
 * Reports all that the installer, a boot or the agent would refuse. Every command that takes a new configuration calls
 * this, so that they agree.
 */
export function validateConfig(
  sources: readonly ConfigSource[],
  target: ConfigTarget = 'machine',
  more: readonly Rule[] = [],
): ConfigReading {
  const ofTexts = sources.flatMap((source) => [...sizeFaults(source), ...placeholdersIn(source.text)])
  return readConfig(
    sources,
    target === 'agent' ? 'agent' : 'machine',
    [
      limitsRule,
      ...rules[target].map(belowLimits),
      ...(target === 'agent' ? [] : [sharedAddressRule(sources)]),
      () => ofTexts,
      ...more,
    ],
    'new',
  )
}
