-- The converters that cells.cfg needs to read a claim as the brokers do. A token with a UUID in its
-- claim and without escapes uses none of them.

-- json_unescape replaces the escapes that json_query misreads, \/ and \uXXXX, by their characters.
-- Issuers in PHP and Python write them for slashes and for letters outside ASCII.
core.register_converters("json_unescape", function(json)
    -- Escaped backslashes go first, so that each remaining backslash starts an escape.
    json = json:gsub("\\\\", "\\u005c"):gsub("\\/", "/")
    json = json:gsub("\\u([dD][89abAB]%x%x)\\u([dD][c-fC-F]%x%x)", function(high, low)
        return utf8.char(0x10000 + (tonumber(high, 16) - 0xD800) * 0x400 + tonumber(low, 16) - 0xDC00)
    end)
    return (json:gsub("\\u(%x%x%x%x)", function(hex)
        local char = utf8.char(tonumber(hex, 16))
        -- json_query needs these three escaped, and reads their escapes correctly.
        if char ~= '"' and char ~= "\\" and char ~= "\0" then
            return char
        end
    end))
end)

-- prefix_namespace puts the 16 bytes of the default tenant before a name.
core.register_converters("prefix_namespace", function(name)
    return string.rep("\0", 15) .. "\1" .. name
end)

-- uuid_v5 formats a SHA-1 digest as a version 5 UUID.
core.register_converters("uuid_v5", function(digest)
    local a, b, version, variant, c = string.unpack(">I4I2I2I2I6", digest)
    return string.format("%08x-%04x-%04x-%04x-%012x", a, b, version & 0x0FFF | 0x5000, variant & 0x3FFF | 0x8000, c)
end)
