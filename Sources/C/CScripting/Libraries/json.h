// `cjson`: JSON (RFC 8259), with the interface and the error texts of Lua CJSON 2.1's manual.
#pragma once

#include "../interpreter.h"

enum json_setting {
    /// An array is excessively sparse if its last index exceeds both `SPARSE_SAFE` and `SPARSE_RATIO` times the number of
    /// its elements. It is then an error, or with `SPARSE_CONVERT` an object.
    SPARSE_CONVERT, SPARSE_RATIO, SPARSE_SAFE,
    ENCODE_DEPTH_MAX, DECODE_DEPTH_MAX,
    /// Significant digits.
    PRECISION,
    /// Has no effect.
    KEEP_BUFFER,
    /// Whether NaN and infinity are an error (0), written (1), or replaced by null (2).
    ENCODE_INVALID,
    /// Whether they are read, along with hexadecimal numbers, leading zeros and plus signs.
    DECODE_INVALID,
    json_setting_count,
};

/// The settings of the `cjson` table whose function is running. Each script begins with the defaults.
int *json_settings(lua_State *state);

int json_encode(lua_State *state);
int json_decode(lua_State *state);
