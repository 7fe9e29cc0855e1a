// For the images of labs. Apart from netboot.ts, which every agent loads.
export { encodeRecipes, recipeOf, recipesSection } from '../os/netboot/entry-recipes.ts'
