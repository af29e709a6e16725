#include "console.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "web/index.html"
};
static const unsigned char style_css[] = {
#embed "web/style.css"
};
static const unsigned char icon_svg[] = {
#embed "web/icon.svg"
};
static const unsigned char main_js[] = {
#embed "web/main.js"
};
static const unsigned char api_js[] = {
#embed "web/api.js"
};
static const unsigned char dom_js[] = {
#embed "web/dom.js"
};
static const unsigned char format_js[] = {
#embed "web/format.js"
};
static const unsigned char chart_js[] = {
#embed "web/chart.js"
};
static const unsigned char actions_js[] = {
#embed "web/actions.js"
};
static const unsigned char overview_js[] = {
#embed "web/overview.js"
};
static const unsigned char events_js[] = {
#embed "web/events.js"
};
static const unsigned char topology_js[] = {
#embed "web/topology.js"
};
static const unsigned char load_js[] = {
#embed "web/load.js"
};
static const unsigned char data_js[] = {
#embed "web/data.js"
};
static const unsigned char listing_js[] = {
#embed "web/listing.js"
};
static const unsigned char key_js[] = {
#embed "web/key.js"
};
static const unsigned char edits_js[] = {
#embed "web/edits.js"
};
static const unsigned char document_js[] = {
#embed "web/document.js"
};
static const unsigned char consumers_js[] = {
#embed "web/consumers.js"
};
static const unsigned char glob_js[] = {
#embed "web/glob.js"
};
static const unsigned char values_js[] = {
#embed "web/values.js"
};
static const unsigned char terminal_js[] = {
#embed "web/terminal.js"
};
static const unsigned char settings_js[] = {
#embed "web/settings.js"
};
static const unsigned char etcd_js[] = {
#embed "web/etcd.js"
};
static const unsigned char indexes_js[] = {
#embed "web/indexes.js"
};

#define FILE(base, extension) {#base "." #extension, base##_##extension, sizeof base##_##extension}

static const ConsoleFile files[] = {
    FILE(index, html),
    FILE(style, css),
    FILE(icon, svg),
    FILE(main, js),
    FILE(api, js),
    FILE(dom, js),
    FILE(format, js),
    FILE(chart, js),
    FILE(actions, js),
    FILE(overview, js),
    FILE(events, js),
    FILE(topology, js),
    FILE(load, js),
    FILE(data, js),
    FILE(listing, js),
    FILE(key, js),
    FILE(edits, js),
    FILE(document, js),
    FILE(consumers, js),
    FILE(glob, js),
    FILE(values, js),
    FILE(terminal, js),
    FILE(settings, js),
    FILE(etcd, js),
    FILE(indexes, js),
};

int skein_console_file_count(void) { return sizeof files / sizeof files[0]; }

ConsoleFile skein_console_file(int number) { return files[number]; }

static const unsigned char skein_conf[] = {
#embed "../../../conf/skein.conf"
};

ConsoleFile skein_console_manual(void) { return (ConsoleFile)FILE(skein, conf); }
