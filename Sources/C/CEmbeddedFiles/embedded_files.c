/* Files embedded in the binary. #embed (C23) compiles in a second; a Swift byte literal takes a minute. */

#include "embedded_files.h"

static const unsigned char openrpc_json[] = {
#embed "../../../openrpc.json"
};

static const unsigned char access_js[] = {
#embed "../../Dashboard/Page/access.js"
};
static const unsigned char actions_js[] = {
#embed "../../Dashboard/Page/actions.js"
};
static const unsigned char app_js[] = {
#embed "../../Dashboard/Page/app.js"
};
static const unsigned char artifacts_js[] = {
#embed "../../Dashboard/Page/artifacts.js"
};
static const unsigned char cause_js[] = {
#embed "../../Dashboard/Page/cause.js"
};
static const unsigned char changes_js[] = {
#embed "../../Dashboard/Page/changes.js"
};
static const unsigned char colours_js[] = {
#embed "../../Dashboard/Page/colours.js"
};
static const unsigned char connection_js[] = {
#embed "../../Dashboard/Page/connection.js"
};
static const unsigned char dialog_js[] = {
#embed "../../Dashboard/Page/dialog.js"
};
static const unsigned char deployments_js[] = {
#embed "../../Dashboard/Page/deployments.js"
};
static const unsigned char dom_js[] = {
#embed "../../Dashboard/Page/dom.js"
};
static const unsigned char download_js[] = {
#embed "../../Dashboard/Page/download.js"
};
static const unsigned char events_js[] = {
#embed "../../Dashboard/Page/events.js"
};
static const unsigned char feed_js[] = {
#embed "../../Dashboard/Page/feed.js"
};
static const unsigned char finder_js[] = {
#embed "../../Dashboard/Page/finder.js"
};
static const unsigned char format_js[] = {
#embed "../../Dashboard/Page/format.js"
};
static const unsigned char graph_js[] = {
#embed "../../Dashboard/Page/graph.js"
};
static const unsigned char group_js[] = {
#embed "../../Dashboard/Page/group.js"
};
static const unsigned char icon_svg[] = {
#embed "../../Dashboard/Page/icon.svg"
};
static const unsigned char index_html[] = {
#embed "../../Dashboard/Page/index.html"
};
static const unsigned char job_js[] = {
#embed "../../Dashboard/Page/job.js"
};
static const unsigned char jobfields_js[] = {
#embed "../../Dashboard/Page/jobfields.js"
};
static const unsigned char jobfilters_js[] = {
#embed "../../Dashboard/Page/jobfilters.js"
};
static const unsigned char jobform_js[] = {
#embed "../../Dashboard/Page/jobform.js"
};
static const unsigned char jobpage_js[] = {
#embed "../../Dashboard/Page/jobpage.js"
};
static const unsigned char jobs_js[] = {
#embed "../../Dashboard/Page/jobs.js"
};
static const unsigned char keys_js[] = {
#embed "../../Dashboard/Page/keys.js"
};
static const unsigned char lastoutput_js[] = {
#embed "../../Dashboard/Page/lastoutput.js"
};
static const unsigned char listing_js[] = {
#embed "../../Dashboard/Page/listing.js"
};
static const unsigned char login_js[] = {
#embed "../../Dashboard/Page/login.js"
};
static const unsigned char needs_js[] = {
#embed "../../Dashboard/Page/needs.js"
};
static const unsigned char nodes_js[] = {
#embed "../../Dashboard/Page/nodes.js"
};
static const unsigned char options_js[] = {
#embed "../../Dashboard/Page/options.js"
};
static const unsigned char output_js[] = {
#embed "../../Dashboard/Page/output.js"
};
static const unsigned char overview_js[] = {
#embed "../../Dashboard/Page/overview.js"
};
static const unsigned char parameters_js[] = {
#embed "../../Dashboard/Page/parameters.js"
};
static const unsigned char period_js[] = {
#embed "../../Dashboard/Page/period.js"
};
static const unsigned char plots_js[] = {
#embed "../../Dashboard/Page/plots.js"
};
static const unsigned char problems_js[] = {
#embed "../../Dashboard/Page/problems.js"
};
static const unsigned char refresh_js[] = {
#embed "../../Dashboard/Page/refresh.js"
};
static const unsigned char route_js[] = {
#embed "../../Dashboard/Page/route.js"
};
static const unsigned char runchart_js[] = {
#embed "../../Dashboard/Page/runchart.js"
};
static const unsigned char runners_js[] = {
#embed "../../Dashboard/Page/runners.js"
};
static const unsigned char runnersettings_js[] = {
#embed "../../Dashboard/Page/runnersettings.js"
};
static const unsigned char schedule_js[] = {
#embed "../../Dashboard/Page/schedule.js"
};
static const unsigned char scheduleform_js[] = {
#embed "../../Dashboard/Page/scheduleform.js"
};
static const unsigned char schedules_js[] = {
#embed "../../Dashboard/Page/schedules.js"
};
static const unsigned char selection_js[] = {
#embed "../../Dashboard/Page/selection.js"
};
static const unsigned char servicelog_js[] = {
#embed "../../Dashboard/Page/servicelog.js"
};
static const unsigned char servicereader_js[] = {
#embed "../../Dashboard/Page/servicereader.js"
};
static const unsigned char services_js[] = {
#embed "../../Dashboard/Page/services.js"
};
static const unsigned char session_js[] = {
#embed "../../Dashboard/Page/session.js"
};
static const unsigned char steps_js[] = {
#embed "../../Dashboard/Page/steps.js"
};
static const unsigned char storedlog_js[] = {
#embed "../../Dashboard/Page/storedlog.js"
};
static const unsigned char style_css[] = {
#embed "../../Dashboard/Page/style.css"
};
static const unsigned char templates_js[] = {
#embed "../../Dashboard/Page/templates.js"
};
static const unsigned char terminal_js[] = {
#embed "../../Dashboard/Page/terminal.js"
};
static const unsigned char timeline_js[] = {
#embed "../../Dashboard/Page/timeline.js"
};
static const unsigned char totals_js[] = {
#embed "../../Dashboard/Page/totals.js"
};
static const unsigned char webhooks_js[] = {
#embed "../../Dashboard/Page/webhooks.js"
};
static const unsigned char workers_js[] = {
#embed "../../Dashboard/Page/workers.js"
};

#define FILE(name, bytes) {name, bytes, sizeof(bytes)}

const struct hero_embedded_file *hero_openrpc_document(void) {
  static const struct hero_embedded_file file = FILE("openrpc.json", openrpc_json);
  return &file;
}

const struct hero_embedded_file *hero_dashboard_files(void) {
  static const struct hero_embedded_file files[] = {
    FILE("access.js", access_js),
    FILE("actions.js", actions_js),
    FILE("app.js", app_js),
    FILE("artifacts.js", artifacts_js),
    FILE("cause.js", cause_js),
    FILE("changes.js", changes_js),
    FILE("colours.js", colours_js),
    FILE("connection.js", connection_js),
    FILE("dialog.js", dialog_js),
    FILE("deployments.js", deployments_js),
    FILE("dom.js", dom_js),
    FILE("download.js", download_js),
    FILE("events.js", events_js),
    FILE("feed.js", feed_js),
    FILE("finder.js", finder_js),
    FILE("format.js", format_js),
    FILE("graph.js", graph_js),
    FILE("group.js", group_js),
    FILE("icon.svg", icon_svg),
    FILE("index.html", index_html),
    FILE("job.js", job_js),
    FILE("jobfields.js", jobfields_js),
    FILE("jobfilters.js", jobfilters_js),
    FILE("jobform.js", jobform_js),
    FILE("jobpage.js", jobpage_js),
    FILE("jobs.js", jobs_js),
    FILE("keys.js", keys_js),
    FILE("lastoutput.js", lastoutput_js),
    FILE("listing.js", listing_js),
    FILE("login.js", login_js),
    FILE("needs.js", needs_js),
    FILE("nodes.js", nodes_js),
    FILE("options.js", options_js),
    FILE("output.js", output_js),
    FILE("overview.js", overview_js),
    FILE("parameters.js", parameters_js),
    FILE("period.js", period_js),
    FILE("plots.js", plots_js),
    FILE("problems.js", problems_js),
    FILE("refresh.js", refresh_js),
    FILE("route.js", route_js),
    FILE("runchart.js", runchart_js),
    FILE("runners.js", runners_js),
    FILE("runnersettings.js", runnersettings_js),
    FILE("schedule.js", schedule_js),
    FILE("scheduleform.js", scheduleform_js),
    FILE("schedules.js", schedules_js),
    FILE("selection.js", selection_js),
    FILE("servicelog.js", servicelog_js),
    FILE("servicereader.js", servicereader_js),
    FILE("services.js", services_js),
    FILE("session.js", session_js),
    FILE("steps.js", steps_js),
    FILE("storedlog.js", storedlog_js),
    FILE("style.css", style_css),
    FILE("templates.js", templates_js),
    FILE("terminal.js", terminal_js),
    FILE("timeline.js", timeline_js),
    FILE("totals.js", totals_js),
    FILE("webhooks.js", webhooks_js),
    FILE("workers.js", workers_js),
    {NULL, NULL, 0},
  };
  return files;
}
