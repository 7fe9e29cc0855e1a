import type { EventKind, EventScope } from '../../src/agent/features/events/catalogue.ts'
import { eventCatalogue } from '../../src/agent/features/events/catalogue.ts'

const sections: readonly (readonly [EventScope, string, string])[] = [
  [
    'cluster',
    'The cluster',
    'These follow from a plan or a signed request. Every node records them, and they are shown once.',
  ],
  ['observed', 'What nodes observe', 'The message begins with the nodes that saw the same within a minute.'],
  ['node', 'One node', 'The message begins with the node that recorded it.'],
]

/** docs/reference/events.md, from the catalogue in src/agent/features/events/catalogue.ts. */
export function eventsPage(): string {
  const entries = Object.entries<EventKind>(eventCatalogue)
  return [
    '# Events',
    '',
    '<!-- Generated from src/agent/features/events/catalogue.ts by `npm run docs`. -->',
    '',
    "`muster events`, the API and the dashboards show these codes, and the agent's log has them as `reason`. In scripts, match on",
    'code and fields: messages may change. [Observing a site](../guides/observing.md#events) explains how events are kept and merged.',
    '',
    ...sections.flatMap(([scope, title, text]) => [
      `## ${title}`,
      '',
      text,
      '',
      '| code | level | meaning | fields |',
      '|---|---|---|---|',
      ...entries
        .filter(([, kind]) => kind.scope === scope)
        .map(
          ([code, { level, meaning, fields = [] }]) =>
            `| \`${code}\` | ${level} | ${meaning} | ${fields.map((field) => `\`${field}\``).join(', ')} |`,
        ),
      '',
    ]),
  ].join('\n')
}
