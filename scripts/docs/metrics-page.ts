import { metricCatalogue } from '../../src/agent/features/metrics/catalogue.ts'
import { alerts } from './alerts.ts'

/** docs/reference/metrics.md, from the catalogue in src/agent/features/metrics/catalogue.ts. */
export function metricsPage(): string {
  return [
    '# Metrics',
    '',
    '<!-- Generated from src/agent/features/metrics/catalogue.ts and scripts/docs/alerts.ts by `npm run docs`. -->',
    '',
    'Each node exports what it sees. [Observing a site](../guides/observing.md#metrics) explains how to turn metrics on. A metric that has',
    'no value yet, such as the generation before the first plan, is left out.',
    '',
    '| name | type | labels | meaning |',
    '|---|---|---|---|',
    ...metricCatalogue.map(
      ({ name, type, labels = [], help }) =>
        `| \`${name}\` | ${type} | ${labels.map((label) => `\`${label}\``).join(', ')} | ${help} |`,
    ),
    '',
    '## Alerts',
    '',
    'The rules are in [monitoring/alerts.yaml](../monitoring/alerts.yaml).',
    '',
    '| alert | severity | after | meaning | what to do |',
    '|---|---|---|---|---|',
    ...alerts.map(
      (one) =>
        `| \`${one.alert}\` | ${one.severity} | ${one.for} | ${one.summary.replace(/^\{instance\}/, 'A node').replace('{instance}', 'a node')} | ${one.action} |`,
    ),
    '',
  ].join('\n')
}
