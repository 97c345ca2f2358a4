// Package materialize keeps the reports of a service with the engine of internal/matview. They are stored
// like the materialized views of a sink. Package viewstate has the tables that only a service needs.
//
// # Batches
//
// A batch follows the stored plan, and not that of its own program. That plan changes only while all
// high-water marks are locked. It has the reports of all running programs, so each reads its own.
//
// # Instances that keep no reports
//
// An earlier release, or a program without the parser, writes the tables and knows nothing of reports.
// But it moves the high-water mark. So the reports have marks of their own, which only a batch that
// keeps them advances. If the two differ, the reports are outdated:
//
//   - Every reader compares the marks in its snapshot, also through the SQL views, and gets an error.
//   - No batch closes the gap, because it adds only its own transactions.
//   - Whoever next locks the marks stores all reports as broken, ends a running fill, and aligns the marks.
//     From there, the ordinary repair fills them again.
//
// The same is the last resort for a batch whose reports fail for another cause than their data: it is
// applied again without them.
//
// # Deploys
//
// Each instance has a lease that names its program. It adds its reports to the stored plan. The program
// that has started last gets the SQL views. A program that runs alone removes all other steps, and only
// after the SQL views are its own. So no view reads a step that nobody keeps.
//
// An instance stands by unless it is active. It fills its reports, but its lease has the start 0.
// So all programs, also those of earlier releases, keep its steps and don't give it the SQL views.
package materialize
