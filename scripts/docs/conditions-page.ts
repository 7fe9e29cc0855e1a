import { nodeUnreachable, rolloutStalled, type Rule, rules, stalls } from '../../src/site-view/rules.ts'
import { type ConditionCase, conditionCatalogue } from '../../src/core/model/condition-catalogue.ts'

interface Entry {
  readonly meaning: string
  readonly cases: readonly ConditionCase[]
}

/** docs/reference/conditions.md, from the catalogue in src/core/model/condition-catalogue.ts. */
export function conditionsPage(): string {
  const entries = Object.entries<Entry>(conditionCatalogue)
  return [
    '# Conditions',
    '',
    '<!-- Generated from src/core/model/condition-catalogue.ts by `npm run docs`. -->',
    '',
    'Each node reports conditions, as Kubernetes objects do. `muster get conditions` lists them, and `muster why` explains',
    'those that are false, most important first. `true` is healthy; `unknown` means in progress or not applicable.',
    '',
    'A condition describes what one node sees, so nodes on two sides of a network fault disagree. In scripts, match on type,',
    'status and reason: messages and hints may change. To start from a symptom, see [Troubleshooting](../guides/troubleshooting.md).',
    '',
    entries.map(([type]) => `[${type}](#${type.toLowerCase()})`).join(' · '),
    '',
    ...entries.flatMap(([type, { meaning, cases }]) => [
      `## ${type}`,
      '',
      meaning,
      '',
      '| status | reason | cause | what to do |',
      '|---|---|---|---|',
      ...cases.map(row),
      '',
    ]),
    ...alertsSection(),
  ].join('\n')
}

function row({ status, reasons, cause, action = '' }: ConditionCase): string {
  return `| ${status} | ${asCode(reasons)} | ${cause} | ${action} |`
}

function alertsSection(): readonly string[] {
  const line = ({ name, severity }: Rule, cause: string): string => `| \`${name}\` | ${severity} | ${cause} |`
  return [
    '## Alerts',
    '',
    'With [`muster.alerts`](../guides/alerts.md), these are sent:',
    '',
    '| alert | severity | when |',
    '|---|---|---|',
    line(nodeUnreachable, 'A node of the plan does not respond'),
    ...Object.entries<Rule | null>(rules).flatMap(([type, rule]) => {
      const except = rule?.except ? `, except for ${asCode(rule.except)}` : ''
      const urgent = rule?.urgent ? `; within a minute for ${asCode(rule.urgent)}` : ''
      return rule ? line(rule, `[${type}](#${type.toLowerCase()}) is false${except}${urgent}`) : []
    }),
    line(rolloutStalled, `[RolledOut](#rolledout) has one of the reasons ${asCode(stalls)}`),
    '',
  ]
}

function asCode(words: readonly string[]): string {
  return words.map((word) => `\`${word}\``).join(', ')
}
