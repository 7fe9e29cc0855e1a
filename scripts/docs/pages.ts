import { alertRules } from './alerts.ts'
import { apiPage } from './api-page.ts'
import { cliPage } from './cli-page.ts'
import { conditionsPage } from './conditions-page.ts'
import { configurationPage } from './configuration-page.ts'
import { dockerfile } from './dockerfile.ts'
import { errorsPage } from './errors-page.ts'
import { eventsPage } from './events-page.ts'
import { grafanaDashboard } from './grafana.ts'
import { limitsPage } from './limits-page.ts'
import { metricsPage } from './metrics-page.ts'
import { transcriptsPage } from './transcripts-page.ts'
import { scenarioJsonSchema } from '../../simulations/scenarios/schema.ts'

/** Every generated page: its path from the top of the repository, and the function that creates its text. */
export const generatedPages: ReadonlyMap<string, () => string> = new Map([
  ['docs/reference/cli.md', cliPage],
  ['docs/reference/conditions.md', conditionsPage],
  ['docs/reference/api.md', apiPage],
  ['docs/reference/configuration.md', configurationPage],
  ['docs/reference/errors.md', errorsPage],
  ['docs/reference/events.md', eventsPage],
  ['docs/reference/metrics.md', metricsPage],
  ['docs/monitoring/alerts.yaml', alertRules],
  ['docs/monitoring/grafana.json', grafanaDashboard],
  ['docs/reference/limits.md', limitsPage],
  ['docs/internals/transcripts.md', transcriptsPage],
  ['docs/Dockerfile', dockerfile],
  ['docs/scenario.schema.json', scenarioJsonSchema],
])
