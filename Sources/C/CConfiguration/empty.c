// SwiftPM needs a source file. The module is in include/module.modulemap.
typedef int hero_configuration_placeholder;
