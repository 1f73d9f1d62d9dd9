// An I2C bus with two PCF8574 at 0x20 and 0x21, for the kernel's own driver. Their INT pins are not connected.
//
// A pin is high unless its latch, or something outside, pulls it low. A silent bus acknowledges nothing.

#include <linux/i2c.h>
#include <linux/module.h>

static int latch[2] = { 0xff, 0xff };
static int outside[2] = { 0xff, 0xff };
static bool silent;
module_param_array(latch, int, NULL, 0444);
module_param_array(outside, int, NULL, 0644);
module_param(silent, bool, 0644);

static int transfer(struct i2c_adapter *bus, struct i2c_msg *messages, int count)
{
	int i;

	for (i = 0; i < count; i++) {
		int chip = messages[i].addr - 0x20;

		if (silent || chip < 0 || chip > 1)
			return -ENXIO;
		if (messages[i].flags & I2C_M_RD)
			messages[i].buf[0] = latch[chip] & outside[chip];
		else if (messages[i].len)
			latch[chip] = messages[i].buf[0];
	}
	return count;
}

static u32 functionality(struct i2c_adapter *bus)
{
	return I2C_FUNC_I2C | I2C_FUNC_SMBUS_EMUL;
}

static const struct i2c_algorithm algorithm = { .master_xfer = transfer, .functionality = functionality };
static struct i2c_adapter bus = { .owner = THIS_MODULE, .algo = &algorithm, .name = "expanders" };

static int __init start(void)
{
	return i2c_add_adapter(&bus);
}

module_init(start);
MODULE_LICENSE("GPL");
