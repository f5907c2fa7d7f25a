/* libyaml: parses the files of `apply` and `job run --pipeline`. */
#include <yaml.h>
