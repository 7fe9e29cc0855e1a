export type { BootJob, BootProcess, StartBootServer } from '../os/netboot/server-process.ts'
export { startBootProcess } from '../os/netboot/server-process.ts'
export { encodeRecipes, recipeOf, recipesSection } from '../os/netboot/entry-recipes.ts'
