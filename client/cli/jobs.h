// The scheduled jobs of `fence status`.
#ifndef FENCE_CLI_JOBS_H
#define FENCE_CLI_JOBS_H

#include "client/cli/views.h"

namespace fence::cli {

// Those that need attention come first. Without jobs, only JSON has the section.
Report job_sections(const Views& views, const Arguments& arguments);

}  // namespace fence::cli

#endif
